# Starts MariaDB, after setting it up once: mariadb.sh IP PORT FOLDER [OPTION...]
ip=$1 port=$2 folder=$3
shift 3
common="--no-defaults --datadir=$folder --skip-name-resolve --innodb-log-file-size=8M --innodb-buffer-pool-size=32M"
if [ ! -d "$folder/mysql" ]; then
    mariadb-install-db $common --skip-test-db || exit
    sync
fi
exec /usr/sbin/mariadbd $common --skip-grant-tables --socket=/tmp/mariadb.sock --bind-address="$ip" --port="$port" "$@"
