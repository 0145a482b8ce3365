// The name server can run inside another program, for instance together with a broker.
//
// A client keeps asking the same name server for as long as its connection lasts. During a network partition, that name
// server may be isolated from the brokers, and so give outdated routes. The following rules make the client switch to
// another name server. They need at least two name servers.
//
// - A registration is a lease. Without a heartbeat for `brokerNotActiveTimeoutMillis` (10 s), the name server drops the
//   broker.
// - An isolated master removes itself from the routes. It does so when no leading controller has answered it for
//   `controllerHeartBeatTimeoutMills` (at least 5 s), and it has also lost a slave for which sends wait. The master
//   reports `master-withdrawn`, and registers again when the controller or the slave is back. It stays registered if
//   most controllers answer that they have no leader, or if it has a fixed role, since no other master could be elected
//   then.
// - A name server that has lost contact with a master marks its routes as doubtful, so that Gantry's client and proxy
//   prefer another name server. They also ask the next name server if their present name server is silent for half a
//   second.
// - A name server with evidence of its own isolation closes its clients' connections, so that RocketMQ's client takes
//   the next address. One kind of evidence is a slave that reports following a master which has not registered with
//   this name server. The name server logs the reason, and still answers requests. Without a controller, a name server
//   cannot tell its own isolation from the loss of all brokers.
//
// The registration of a Java broker is no such lease, and RocketMQ's name server never disconnects clients for this
// reason.
//
// A broker that restarts or moves to another address is not refused as a duplicate of itself, because the servers can
// tell that its earlier process is gone:
//
// - controller: the heartbeats of the old process have ended. If the old machine vanished without closing its
//   connections: the new process joins after `controllerHeartBeatTimeoutMills`.
// - name server: the old process does not answer on its connection. If the old machine vanished without closing its
//   connections: the registration takes up to 3 s longer.

export type { MissingTopic } from './missing-topics.ts';
export { NameServer, type NameServerOptions } from './namesrv.ts';
export { defaultNamesrvConfig, type NamesrvConfig, NamesrvSettings } from './namesrv-config.ts';
export type { Conflict, Party } from './ownership.ts';
