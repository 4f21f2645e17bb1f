# shellcheck shell=sh
# The commands of a rehearsal. Node N has the address $NET.N, the name nN and the directory dN.
# SCHEME is that of the peers. AT is the node that is asked.

url() { echo "$SCHEME://$NET.$1:2380"; }

ctl() { # AT, words
    at=$1; shift
    etcdctl --endpoints "$NET.$at:2379" --dial-timeout 10s --command-timeout 10s "$@"
}

# A token that begins with `d` only names the store, whose flags have none. The logs are in directories
# of their own if the file `outside` exists.
place() { # N, listed nodes, token
    list=
    for listed in $2; do list=$list,n$listed=$(url "$listed"); done
    echo "--name n$1 --data-dir d$1 --initial-advertise-peer-urls $(url "$1")" \
        "--initial-cluster ${list#,}"
    case $3 in d*) ;; *) echo "--initial-cluster-token $3" ;; esac
    [ ! -e outside ] || echo "--wal-dir w$1"
}

member() { # N, listed nodes, token, flags
    flags="$(place "$@") --listen-peer-urls $(url "$1")"
    clients=http://$NET.$1:2379 log=n$1.log
    if [ "$SCHEME" = https ]; then
        flags="$flags --peer-cert-file peer.pem --peer-key-file peer.key --peer-trusted-ca-file ca.pem --peer-client-cert-auth"
    fi
    shift 3
    # shellcheck disable=SC2086 # The flags are several words.
    exec ./etcd $flags --listen-client-urls "$clients" --advertise-client-urls "$clients" "$@" >>"$log" 2>&1
}

# Issues the certificate of the peers, and the first time its CA.
certify() {
    new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    [ -e ca.pem ] || $new -subj /CN=ca -keyout ca.key -out ca.pem
    $new -CA ca.pem -CAkey ca.key -keyout peer.key -out peer.pem -subj /CN=peer \
        -addext basicConstraints=CA:false -addext extendedKeyUsage=serverAuth,clientAuth \
        -addext "subjectAltName=IP:$NET.1,IP:$NET.2,IP:$NET.3,IP:$NET.4,IP:$NET.5"
}

# Later starts run `real`, which is etcd, or `tested`.
install_program() { ln -sf "$1" etcd; }

wipe() { rm -rf "d$1" "w$1"; }
copy() { wipe "$2" && cp -a "d$1" "d$2" && { [ ! -e "w$1" ] || cp -a "w$1" "w$2"; }; }
pack() { tar -cSf "n$1.tar" "d$1/member" && { [ ! -e "w$1" ] || tar -rSf "n$1.tar" "w$1"; }; }
unpack() { [ -e "n$1.tar" ] && rm -rf "d$1/member" "w$1" && tar -xf "n$1.tar"; }
await() { ctl "$1" get --consistency l any; }

id_of() { ctl "$2" member list | grep -F "$NET.$1:2380" | cut -d, -f1; } # N, AT
# shellcheck disable=SC2086 # The last argument holds any number of flags.
add() { ctl "$2" member add "n$1" --peer-urls "$(url "$1")" $3; }
promote() { ctl "$2" member promote "$(id_of "$@")"; }
update() { ctl "$2" member update "$(id_of "$@")" --peer-urls "$(url "$3")"; }
remove() { ctl "$2" member remove "$(id_of "$@")"; }

save() { ctl "$1" snapshot save snapshot.db; }
# shellcheck disable=SC2046,SC2086 # Both give several flags.
restore() { etcdutl snapshot restore snapshot.db $(place "$@") $4; }
compact() { ctl "$1" compact "$(ctl "$1" get any -w fields | sed -n 's/^"Revision" : //p')"; }

# Succeeds if the quota stops it.
fill() {
    for number in $(seq 40); do
        head -c 500000 /dev/zero | tr '\0' v | ctl "$1" put "large/$number" || return 0
    done
    return 1
}

# The last warnings and errors of node N since it has started, or has been ready. A refused force
# counts until the node is ready, because it is also the reason why later starts have no quorum.
complaints() {
    touch "n$1.log" # A node may be killed before it has opened its log.
    awk '/kvd starts as etcd|Running: |ready to serve client requests/ { count = 0 }
        /ready to serve client requests/ { force = "" }
        !/"level":"(INFO|info)"/ { sub(/.*"msg":/, ""); if ($0 != lines[count]) lines[++count] = $0 }
        /a restart does not try again/ { force = $0 }
        END {
            if (force != "") print force
            for (n = count - 3; n <= count; n++) if (n > 0 && lines[n] != force) print lines[n]
        }' "n$1.log"
}
