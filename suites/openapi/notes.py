"""Notes in PostgreSQL, behind FastAPI. The database assigns the ids, and the list has pages."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import date
from typing import Any, Literal

from fastapi import FastAPI, HTTPException
from psycopg2.pool import ThreadedConnectionPool
from pydantic import BaseModel, Field


class NewNote(BaseModel):
    title: str = Field(min_length=3, max_length=80)
    priority: Literal["low", "high"]
    due: date
    text: str | None = None


class Note(NewNote):
    id: int


def query(statement: str, *values: object) -> list[Any]:
    connection = app.state.pool.getconn()
    try:
        with connection, connection.cursor() as cursor:
            cursor.execute(statement, values)
            return cursor.fetchall() if cursor.description else []
    finally:
        app.state.pool.putconn(connection)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    app.state.pool = ThreadedConnectionPool(4, 40, "postgresql://postgres@db/postgres?connect_timeout=2")
    query("create table if not exists notes (id serial primary key, note json)")
    yield


app = FastAPI(lifespan=lifespan)


@app.post("/notes/", status_code=201)
def create_note(note: NewNote) -> Note:
    [(note_id,)] = query("insert into notes (note) values (%s) returning id", note.model_dump_json())
    return Note(id=note_id, **note.model_dump())


@app.get("/notes/")
def list_notes(skip: int = 0, limit: int = 20) -> list[Note]:
    rows = query("select id, note from notes order by id offset %s limit %s", skip, limit)
    return [Note(id=note_id, **note) for note_id, note in rows]


@app.get("/notes/{note_id}")
def read_note(note_id: int) -> Note:
    rows = query("select note from notes where id = %s", note_id)
    if not rows:
        raise HTTPException(404)
    return Note(id=note_id, **rows[0][0])
