CREATE SCHEMA IF NOT EXISTS assize_journal;

-- The position in the WAL orders the entries. A sequence would change the application's lastval().
CREATE TABLE IF NOT EXISTS assize_journal.entries (
    lsn pg_lsn DEFAULT pg_current_wal_insert_lsn(),
    pid int DEFAULT pg_backend_pid(),
    table_id oid,
    old_image text,
    old_json json,
    new_image text,
    new_json json
) WITH (vacuum_truncate = off);

-- A publication of all tables would otherwise forbid deletions.
ALTER TABLE assize_journal.entries REPLICA IDENTITY FULL;
DELETE FROM assize_journal.entries;

-- Journals all rows of a table as deleted (side 'old') or as inserted ('new').
CREATE OR REPLACE FUNCTION assize_journal.record_table(id oid, side text) RETURNS void
LANGUAGE plpgsql {image_settings} AS $$
BEGIN
    EXECUTE format(
        'INSERT INTO assize_journal.entries (table_id, %1$s_image, %1$s_json)
         SELECT %2$s, (t.*)::text, to_json(t.*) FROM ONLY %3$s t',
        side, id, id::regclass);
END $$;

CREATE OR REPLACE FUNCTION assize_journal.record_write() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER {image_settings} AS $$
BEGIN
    IF TG_OP = 'TRUNCATE' THEN
        PERFORM assize_journal.record_table(TG_RELID, 'old');
    ELSIF current_setting('assize.undo', true) IS DISTINCT FROM 'on' THEN
        INSERT INTO assize_journal.entries (table_id, old_image, old_json, new_image, new_json)
        VALUES (TG_RELID, OLD::text, to_json(OLD), NEW::text, to_json(NEW));
    END IF;
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION assize_journal.assert_unwritten(ids oid[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM assize_journal.entries WHERE table_id = ANY (ids)) THEN
        RAISE 'the application has written during the undo';
    END IF;
END $$;

SELECT pg_advisory_unlock_all();
