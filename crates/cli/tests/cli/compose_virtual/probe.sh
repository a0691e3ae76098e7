# Prints what a service sees. A container of Docker and one in virtual time must print the same.
exec 2>&1
try() { "$@" >/dev/null 2>&1 && echo "may: $*" || echo "may not: $*"; }
show() { stat -c '%n %U:%G %a %F' "$@"; }
other() { setpriv --reuid other --regid other --init-groups "$@"; }

echo "# users"
id
other id
other grep -E '^(Uid|Gid|Groups|CapEff)' /proc/self/status
try other setpriv --reuid 0 id
echo "$HOME $PWD $FROM_IMAGE $FROM_FILE $1"

echo "# files"
show / /owned /owned/file /etc/passwd /volume /volume/seed /scratch /dev /dev/shm /run/secrets/key
mkdir /made && chown other /made && other touch /made/file && show /made /made/file
other sh -c 'umask 077; mkdir /made/private' && show /made/private
try other touch /refused
try other cat /root-only
try other chown root /made/file
try other chmod 777 /etc/passwd
try other rm -f /etc/passwd
try other touch /owned/new
try ls /deleted
try ls /home /usr/local

echo "# owners"
stat -c '%n %u:%g' /writable /writable/note /read-only/note /theirs /project/compose.yaml
try other touch /writable/by-other
try other touch /project/by-other
chroot --userspec=70:71 / id -u
/project/calls

echo "# mounts"
cat /volume/seed /run/secrets/key /read-only/note
try touch /read-only/new
try touch /volume/new
try other touch /scratch/new
echo changed >/writable/note && cat /writable/note
ls /project/compose.yaml
grep -E ' /(scratch|dev|dev/shm|proc) ' /proc/mounts | cut -d' ' -f2,3 | sort
ln -s /dev/stdout /link.log && echo "through a link" >/link.log
echo "through process 1" >/proc/1/fd/1

echo "# names"
cat /etc/hostname /proc/sys/kernel/hostname
grep ^nameserver /etc/resolv.conf
for name in probe peer alias stranger missing listed; do try getent hosts "$name"; done

echo "# signals"
[ $$ = 1 ] && echo "process 1"
kill -TERM 1 && kill -KILL 1 && echo "spared without a handler"
trap 'echo "handled"' USR1
kill -USR1 1
sleep 60 &
kill $! && wait $! 2>/dev/null
echo "a child ends with $?"
echo "# files of Docker"
stat -c '%n %F' /.dockerenv /etc/mtab
grep -c '^proc /proc proc' /etc/mtab | cut -c1
