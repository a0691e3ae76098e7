# Starts PostgreSQL, after setting it up once: postgres.sh IP PORT FOLDER [OPTION...]
ip=$1 port=$2 folder=$3
shift 3
PATH="$PATH:$(echo /usr/lib/postgresql/*/bin | tr ' ' :)"
if [ ! -e "$folder/PG_VERSION" ]; then
    initdb -D "$folder" -U postgres -A trust -E UTF8 --no-locale --no-sync --wal-segsize=1 || exit
    echo 'host all all 10.0.0.0/24 trust' >> "$folder/pg_hba.conf"
    sync
fi
exec postgres -D "$folder" -h "$ip" -p "$port" -k '' -c shared_buffers=8MB -c deadlock_timeout=10ms "$@"
