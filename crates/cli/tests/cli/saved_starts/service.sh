# A service that changes files of its image and of its volume in every way, and lists them at each start.
set -e
if [ ! -e /data/ready ]; then
    echo "first start"
    rm -r /image/removed
    mv /image/moved /image/renamed
    echo more >>/image/appended
    chown 70:71 /image/appended
    mkdir -p /data/table/part
    cat /schema >/data/table/part/rows
    echo old >/data/log
    chown -R 70 /data/table
    touch -d @1000000 /data/table/part/rows
    $FURTHER
    touch /data/ready
fi
find /image /data -printf '%p %U:%G %m %y %s\n' | sort
find /image /data -printf '%i %n %T@ %F\n'
grep -r . /image /data | sort
stat -c 'rows from %Y' /data/*/part/rows || true
stat -f -c %T / /data
touch /now
[ /now -nt /data/ready ] || echo "the clock has gone back"
exec redis-server --save '' --logfile /dev/null
