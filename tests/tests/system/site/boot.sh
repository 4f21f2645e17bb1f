#!/bin/sh
# Boots a machine with systemd in namespaces of its own. Nothing outside of them is changed: /usr is covered by an overlay, everything
# else is made here, and only the units that kvd.service refers to exist. /var/lib is a small ext4 disk.
#
# boot.sh DIRECTORY NAME
set -e
root=$1/$2/root
mkdir -p "$root" "$1/$2/home"
mount -t tmpfs -o mode=755 tmpfs "$root"
cd "$root"
mkdir -p usr etc/systemd/system/kvd.service.d var/lib var/log var/tmp run tmp root site proc sys dev old layer/upper layer/work
mount -t overlay -o "lowerdir=/usr,upperdir=$root/layer/upper,workdir=$root/layer/work" overlay usr
for link in bin sbin lib lib64; do
    [ ! -e "/$link" ] || ln -s "usr/$link" "$link"
done

units=usr/lib/systemd/system
mount -t tmpfs tmpfs "$units"
for unit in sysinit basic sockets timers paths slices network network-online shutdown multi-user; do
    grep -v -e '^Wants=' -e '^Requires=' "/$units/$unit.target" >"$units/$unit.target"
done
ln -s multi-user.target "$units/default.target"
# The host may have kvd installed, or a policy by which packages never stop a service.
mount -t tmpfs -o mode=755 tmpfs usr/local
mkdir usr/local/bin
rm -f usr/bin/kvd usr/bin/kvctl usr/sbin/policy-rc.d

mount --bind "$1" site
mount --bind "$1/$2/home" root
truncate -s 256M "$1/$2/disk"
mkfs.ext4 -q -F -b 4096 -m 0 "$1/$2/disk"
mount -o loop "$1/$2/disk" var/lib

mkdir -p var/lib/dpkg/info var/lib/dpkg/updates
if command -v dpkg-query >/dev/null; then
    dpkg-query --status libc6 libgcc-s1 systemd >var/lib/dpkg/status
fi
echo root:x:0:0::/root:/bin/sh >etc/passwd
echo root:x:0: >etc/group

cat >usr/local/bin/scp <<'END'
#!/bin/sh
# Stands in for: scp -p FILE root@10.0.0.NUMBER:
number=${3##*.}
exec cp "$1" "$2" "/site/n${number%:}/home"
END
chmod +x usr/local/bin/scp

# Quick restarts show that there is no limit to their number. The other settings suit a busy machine with a small disk.
cat >etc/systemd/system/kvd.service.d/test.conf <<END
[Service]
RestartSec=50ms
StandardOutput=append:/var/log/kvd.log
Environment=KVD_RAFT_HEARTBEAT=100ms KVD_RAFT_ELECTION_TIMEOUT=1s
Environment=KVD_LOG_SEGMENT_BYTES=4MiB KVD_LOG_RESERVE_BYTES=4MiB
END
echo uninitialized >etc/machine-id

mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs tmpfs dev
for device in null zero full random urandom tty; do
    : >"dev/$device"
    mount --bind "/dev/$device" "dev/$device"
done
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx

pivot_root . old
umount -l /old
# As on a real machine, services see disks that are mounted later.
mount --make-rshared /
exec env -i container=test PATH=/usr/bin:/usr/sbin /usr/lib/systemd/systemd --system --log-target=null </dev/null
