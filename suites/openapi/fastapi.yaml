services:
  api:
    image: bench-fastapi
    command: python3 -m uvicorn notes:app --host 0.0.0.0 --port 8000
    ports: ["8000:8000"]
    volumes: ["./notes.py:/app/notes.py:ro"]
    dns: 127.0.0.1
    depends_on:
      db: { condition: service_healthy }

  db:
    extends: { file: database.yaml, service: db }

volumes:
  data:
