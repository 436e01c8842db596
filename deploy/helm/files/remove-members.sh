#!/bin/sh
# Removes the members whose pods a smaller StatefulSet no longer has. Members outside of the StatefulSet stay.
#   remove-members.sh NAME DOMAIN REPLICAS
set -eu
name=$1 domain=$2 replicas=$3

remove_surplus() {
    members=$(raftoral cluster members) || return
    code=0
    while read -r id address roles; do
        ordinal=${address#"$name-"}
        ordinal=${ordinal%".$domain:5001"}
        case $ordinal in '' | *[!0-9]*) continue ;; esac
        [ "$ordinal" -ge "$replicas" ] || continue
        # A node whose pod still exists would be restarted, and would join again.
        case $roles in
        *silent*) raftoral cluster remove "$id" </dev/null || code=1 ;;
        *)
            echo "waiting for the pod $name-$ordinal to stop"
            code=1
            ;;
        esac
    done <<END
$members
END
    return "$code"
}

until remove_surplus; do sleep 2; done
echo "no member is beyond the $replicas replicas"
