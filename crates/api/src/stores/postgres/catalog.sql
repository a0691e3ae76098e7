-- One PostgresTable as JSON for each table. A partition has the name of its root.
SELECT json_build_object(
    'id', c.oid::bigint,
    'quoted_name', format('%s.%I', c.relnamespace::regnamespace, c.relname),
    'root', (pg_identify_object_as_address('pg_class'::regclass, root, 0)).object_names,
    'has_journal', EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = '!assize_row'),
    'columns', ARRAY(
        SELECT json_build_array(attname, format_type(atttypid, atttypmod), attgenerated <> '')
        FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum),
    'key', ARRAY(
        SELECT attname FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
        WHERE conrelid = c.oid AND contype = 'p' ORDER BY array_position(conkey, attnum)),
    'unique', ARRAY(
        SELECT attname FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
        WHERE indrelid = c.oid AND indisunique AND NOT indisprimary AND indnkeyatts = 1 AND indpred IS NULL),
    'references', ARRAY(
        SELECT json_build_array(attname, (pg_identify_object_as_address(
            'pg_class'::regclass, coalesce(pg_partition_root(confrelid), confrelid), 0)).object_names)
        FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
        WHERE conrelid = c.oid AND contype = 'f' ORDER BY cardinality(conkey) DESC, conname),
    -- A superuser undoes in the role of a replica, in which ordinary triggers and foreign keys are off.
    'suspensions', ARRAY(
        SELECT json_build_array(
            format('ALTER TABLE ONLY %s DISABLE %s %I;', c.oid::regclass, kind, name),
            format('ALTER TABLE ONLY %s ENABLE %s %s %I;', c.oid::regclass,
                CASE mode WHEN 'A' THEN 'ALWAYS' WHEN 'R' THEN 'REPLICA' END, kind, name))
        FROM (
            SELECT 'TRIGGER', tgname, tgenabled FROM pg_trigger
            WHERE tgrelid = c.oid AND NOT tgisinternal AND tgname NOT LIKE '!assize%'
            UNION ALL
            SELECT 'RULE', rulename, ev_enabled FROM pg_rewrite WHERE ev_class = c.oid
        ) actions (kind, name, mode)
        WHERE mode = 'A' OR mode::text = CASE WHEN is_superuser THEN 'R' ELSE 'O' END
        UNION ALL
        SELECT json_build_array(
            format('ALTER TABLE %s DROP CONSTRAINT %I;', conrelid::regclass, conname),
            format('ALTER TABLE %s ADD CONSTRAINT %I %s;', conrelid::regclass, conname, pg_get_constraintdef(oid)))
        FROM pg_constraint
        WHERE NOT is_superuser AND contype = 'f' AND conparentid = 0
            AND (conrelid IN (c.oid, root) OR confrelid IN (c.oid, root))))
FROM ({user_tables}) c,
    coalesce(pg_partition_root(c.oid)::oid, c.oid) root,
    CAST(current_setting('is_superuser') AS bool) is_superuser
