#!/bin/sh
# As in RocketMQ's image, the first word or NODE_ROLE may name a server. Anything else is a command.
for role in "${1:-}" "${NODE_ROLE:-}"; do
  case "$role" in
    nameserver) script=mqnamesrv ;;
    broker | controller) script="mq$role" ;;
    *) continue ;;
  esac
  [ $# -eq 0 ] || shift
  exec gantry "$script" "$@"
done
exec "$@"
