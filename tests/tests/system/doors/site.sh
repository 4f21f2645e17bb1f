# shellcheck shell=sh
# The steps from which the rows of the table make their clusters, and the callers of its columns.
# shellcheck disable=SC2119,SC2120,SC2317,SC2329 # The calls, and their arguments, are in doors.rs.
# shellcheck disable=SC2030,SC2031 # `saved` changes the address only for its own cluster.
umask 077
ADDRESS=10.0.0.1:7400 HTTP=127.0.0.1:7480 ETCD=127.0.0.1:2379
CA=prod/ca.pem ADMIN=prod/admin NODE=n1
export KVD_ETCD_LISTEN=$ETCD

as() { # name, arguments of kvctl...
    name=$1 && shift
    kvctl -e "$ADDRESS" --ca "$CA" --cert "$name.pem" --key "$name.key" "$@"
}
issue() { as "$ADMIN" cert issue "$1"; }
join() { kvd join prod/n1.kvd --dir n1; }
init() { kvctl init prod n1=$ADDRESS --no-context "$@" && join; }
restore() { kvd restore saved --member n1=$ADDRESS --dir prod --no-context "$@" && join; }

# Runs a command while the node runs.
running() {
    kvd run n1 2>>earlier.log &
    pid=$! status=0
    { kvctl --data-dir n1 health --wait 60s && "$@"; } || status=$?
    kill $pid && wait $pid && return $status
}

# Leaves only the backup of a cluster on loopback, after a command of kvctl.
saved() { # command, arguments of backup save...
    (ADDRESS=127.0.0.1:7400 && init)
    # shellcheck disable=SC2086 # The command has several words.
    running kvctl --data-dir n1 $1 && shift
    running kvctl --data-dir n1 backup save saved "$@"
    rm -r n1 prod
}

without_bundle() {
    export KVD_CLUSTER_NAME=prod KVD_NODE_NAME=n1 KVD_CLUSTER_MEMBERS=n1=$ADDRESS
    export KVD_NODE_LISTEN=$ADDRESS KVD_HTTP_LISTEN=$HTTP
}

with_secret() {
    export KVD_CLUSTER_SECRET_FILE=secret
    [ -e secret ] || kvd secret secret
    CA=ops.pem ADMIN=ops
    issue() { kvctl --data-dir n1 cert issue "$@"; }
    prepare() { issue ops --admin; }
}

with_own_ca() {
    export KVD_CLUSTER_CERTS_DIR=.
    CA=ca.crt ADMIN=ops
    new() { # key, certificate, further arguments...
        key=$1 certificate=$2 && shift 2
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj "/CN=$key" -keyout "$key" -out "$certificate" "$@"
    }
    leaf() { # key, certificate, names
        new "$1" "$2" -CA ca.crt -CAkey root.key -addext basicConstraints=CA:FALSE \
            -addext extendedKeyUsage=serverAuth,clientAuth -addext "subjectAltName=URI:kvd://prod/$3"
    }
    issue() { leaf "$1.key" "$1.pem" "client/$1"; }
    [ ! -e ca.crt ] || return 0
    new root.key ca.crt
    leaf tls.key tls.crt 'node,DNS:node.kvd,DNS:*.node.kvd'
    leaf ops.key ops.pem admin/ops
}

# The demo and `kvd dev` choose their ports, and print them.
from_banner() {
    CA=prod/ca.pem NODE=prod/n1
    # shellcheck disable=SC2046 # The line is split into its columns.
    set -- $(grep -m1 quic banner)
    ADDRESS=$3 HTTP=$5 ETCD=$7
}

prepare() { :; }

fill() {
    kvctl --data-dir $NODE health --wait 60s && prepare
    for line in 'set app/k secret' 'set db/k secret' 'role add app' 'role grant app app/ --prefix' \
        'user add app' 'user grant app app' 'user add monitor'; do
        # shellcheck disable=SC2086 # The line has several words.
        as "$ADMIN" $line
    done
    for name in app monitor stranger; do issue $name; done
}

# Each of these reads a key, or without one the status.
socket() { kvctl --data-dir "$NODE" ${2:+get} "${2:-status}"; }
quic() { as "$1" ${2:+get} "${2:-status}"; }
fetch() { # caller, address, path, further arguments of curl...
    caller=$1 address=$2 path=$3 && shift 3
    case $caller in
    plain) curl -sf "$@" "http://$address/$path" ;;
    anonymous) curl -sf --cacert "$CA" --connect-to "node.kvd:443:$address" "$@" "https://node.kvd/$path" ;;
    *) fetch anonymous "$address" "$path" --cert "$caller.pem" --key "$caller.key" "$@" ;;
    esac
}
http() { fetch "$1" "$HTTP" "${2:+get/}${2:-metrics}"; }
etcd() {
    [ -n "$2" ] || { fetch "$1" "$ETCD" metrics; return; }
    fetch "$1" "$ETCD" v3/kv/range -d "{\"key\":\"$(printf %s "$2" | base64)\"}"
}

cell() { # port, caller
    if "$1" "$2" db/k >&2; then
        printf A
    elif "$1" "$2" app/k >&2; then
        printf R
    elif "$1" "$2" '' >/dev/null; then
        printf S
    else
        printf -
    fi
}
cells() { # port, callers...
    port=$1 && shift
    for each; do cell "$port" "$each"; done
    printf ' '
}
