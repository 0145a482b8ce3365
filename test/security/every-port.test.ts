// Crosses every way to turn a protection on with every way to run servers. The operating system says which ports the
// processes have opened, so a new port is covered at once. On each, a stranger speaks every protocol that Gantry has.

import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { clientSecurity, Producer, type SecurityOptions } from '../../src/client/index.ts';
import { CONTROLLER_RAFT_MESSAGE } from '../../src/cluster/controller/raft-wire.ts';
import { LedgerRequest } from '../../src/cluster/replication/dledger/protocol.ts';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { attempt, silentLogger, systemClock } from '../../src/common/index.ts';
import { Subprocess } from '../../src/common/subprocess.test.support.ts';
import { until } from '../../src/common/until.test.support.ts';
import { RawClient } from '../../src/proxy/grpc-client.test.support.ts';
import { RemotingClient, RequestCode, ResponseCode, requestRow } from '../../src/remoting/index.ts';
import { ADMIN, sendFields, showing } from './configured-cluster.ts';

type Conf = Record<string, string | number | boolean>;

const skip = process.platform !== 'linux' && 'reads the open ports from /proc';
const TOPIC = 'payroll';
const SECRET = 'salary-of-employee-17';
const SMALL = {
  mappedFileSizeCommitLog: 1 << 22,
  maxHashSlotNum: 100,
  maxIndexNum: 1000,
  flushDiskType: 'ASYNC_FLUSH',
};
const FIRST_USER = { initAuthenticationUser: JSON.stringify({ username: ADMIN.accessKey, password: ADMIN.secretKey }) };
const INNER = { innerClientAuthenticationCredentials: '{"accessKey":"cluster","secretKey":"inner-secret"}' };
const PLAIN_ACL = `accounts: [{ accessKey: ${ADMIN.accessKey}, secretKey: ${ADMIN.secretKey}, admin: true }]`;
const CERTIFICATES = {
  'tls.server.need.client.auth': 'require',
  'tls.server.keyPath': resolve('test/fixtures/tls/broker-0.pem'),
  'tls.server.certPath': resolve('test/fixtures/tls/broker-0.pem'),
  'tls.server.trustCertPath': resolve('test/fixtures/tls/replicas.pem'),
};

interface Protection {
  readonly broker: Conf;
  /** What the file of a separate server gets. Without it, only the roles with a single file apply. */
  readonly others?: Conf;
  readonly owner: SecurityOptions;
}

const withUsers = (switches: Conf): Protection => ({
  broker: { ...switches, ...INNER },
  others: INNER,
  owner: { credentials: ADMIN },
});

const PROTECTIONS: Record<string, Protection> = {
  authenticationEnabled: withUsers({ authenticationEnabled: true, ...FIRST_USER }),
  authorizationEnabled: withUsers({ authorizationEnabled: true, ...FIRST_USER }),
  aclEnable: withUsers({ aclEnable: true }),
  'both switches without an inner user': {
    broker: { authenticationEnabled: true, authorizationEnabled: true, ...FIRST_USER },
    owner: { credentials: ADMIN },
  },
  'required client certificates': {
    // The dashboard knows no certificates. It has a password, and an address of its own.
    broker: { ...CERTIFICATES, gantryDashboardEnable: false },
    others: CERTIFICATES,
    owner: { tls: showing('broker-1.pem') },
  },
};

class Servers {
  readonly folder = mkdtempSync(`${tmpdir()}/gantry-ports-`);
  readonly ports = new Ports().lease();
  readonly processes: Subprocess[] = [];
  #files = 0;

  constructor(t: TestContext) {
    writeFileSync(`${this.folder}/plain_acl.yml`, PLAIN_ACL);
    t.after(async () => {
      const pids = this.processes.flatMap(({ pid }) => withChildren(pid));
      for (const pid of pids) attempt(() => process.kill(pid, 'SIGKILL'));
      await Promise.all(this.processes.map(({ ended }) => ended));
      await this.ports.release();
      rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  file(conf: Conf): string {
    const path = `${this.folder}/${this.#files++}.conf`;
    const lines = Object.entries(conf).map(([key, value]) => `${key}=${value}\n`);
    writeFileSync(path, lines.join(''));
    return path;
  }

  brokerFile(conf: Conf): string {
    return this.file({ brokerName: 'a', listenPort: 0, storePathRootDir: `${this.folder}/store`, ...SMALL, ...conf });
  }

  /** Returns the address of the name server, if the process has one. */
  async run(...args: string[]): Promise<string> {
    const env = { PATH: process.env['PATH'], HOME: this.folder };
    const program = [resolve('dist/lib/gantry.js'), ...args, '--json'];
    const server = new Subprocess(process.execPath, program, { cwd: this.folder, env });
    this.processes.push(server);
    const [line] = (await server.printed(/^\{.*\}\n/m)) ?? assert.fail(server.output);
    return JSON.parse(line).namesrvAddr;
  }

  /** No address is named, so all ports must be on the loopback. */
  start(conf: Conf, ...args: string[]): Promise<string> {
    return this.run('start', '-c', this.brokerFile(conf), '--namesrv-port', '0', '--proxy-port', '0', ...args);
  }
}

const LOCAL = ['--host', '127.0.0.1'];

/** Each role starts its servers, and returns the address of its name server. */
const SINGLE_FILE: Record<string, (servers: Servers, broker: Conf) => Promise<string>> = {
  'gantry start as a master': (servers, broker) =>
    servers.start({ ...broker, brokerRole: 'ASYNC_MASTER', remotingListenPort: 0 }),
  'gantry start with replicas': (servers, broker) => servers.start(broker, '--replicas', '2'),
  'gantry start with DLedger': async (servers, broker) => {
    const group = { dLegerGroup: 'a', dLegerSelfId: 'n0', dLegerPeers: `n0-127.0.0.1:${await servers.ports.take()}` };
    return await servers.start({ ...broker, enableDLegerCommitLog: true, ...group });
  },
};

async function startSeparately(servers: Servers, broker: Conf, others: Conf): Promise<string> {
  const controller = { enableControllerInNamesrv: true, controllerDLegerSelfId: 'n0' };
  const file = servers.file({ ...others, ...controller, controllerDLegerPeers: 'n0-127.0.0.1:0', listenPort: 0 });
  const namesrvAddr = await servers.run('namesrv', '-c', file, ...LOCAL);
  const member = servers.brokerFile({ ...broker, namesrvAddr, brokerRole: 'ASYNC_MASTER', bindAddress: '127.0.0.1' });
  await servers.run('container', '-c', servers.file({ ...others, listenPort: 0 }), '-b', member, ...LOCAL);
  const proxy = servers.file({ ...others, namesrvAddr, grpcServerPort: 0, remotingListenPort: 0 });
  await servers.run('proxy', '-c', proxy, ...LOCAL);
  return namesrvAddr;
}

function withChildren(pid: number): number[] {
  const children = attempt(() => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g)) ?? [];
  return [pid, ...children.flatMap((child) => withChildren(Number(child)))];
}

/** Returns the TCP ports on which a process listens, and fails if one is open to other machines. */
function portsOf(pid: number): number[] {
  const links = readdirSync(`/proc/${pid}/fd`).map((fd) => attempt(() => readlinkSync(`/proc/${pid}/fd/${fd}`)));
  const tables = ['tcp', 'tcp6'].map((name) => attempt(() => readFileSync(`/proc/${pid}/net/${name}`, 'utf8')) ?? '');
  const rows = tables.flatMap((table) => table.split('\n')).map((line) => line.trim().split(/\s+/));
  const listening = rows.filter((row) => row[3] === '0A' && links.includes(`socket:[${row[9]}]`));
  return listening.map(([, address]) => {
    assert.match(address!, /^0100007F:/);
    return Number.parseInt(address!.split(':')[1]!, 16);
  });
}

/** Sends bytes, and returns what comes back until the port closes the connection, asks for a login or shows the secret. */
async function answerTo(port: number, bytes: Uint8Array | string): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port });
  let text = '';
  socket.on('data', (chunk) => (text += chunk.toString('latin1'))).on('error', () => {});
  socket.write(bytes);
  await until(() => socket.closed || text.includes(SECRET) || text.startsWith('\xffgantry'), { what: `port ${port}` });
  socket.destroy();
  return text;
}

const FIELDS = {
  ...sendFields(TOPIC),
  topic: TOPIC,
  bname: 'a',
  brokerName: 'a',
  clusterName: 'DefaultCluster',
  consumerGroup: 'strangers',
  queueId: 0,
  queueOffset: 0,
  offset: 0,
  maxMsgNums: 1,
};
const CODES = [...Object.values(RequestCode), ...Object.values(LedgerRequest), CONTROLLER_RAFT_MESSAGE];

/** Returns each request that a port has not refused. The look-ups of name servers and controllers need no login. */
async function byRemoting(port: number, security: SecurityOptions, mayLookUp: boolean): Promise<string[]> {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger, ...clientSecurity(security, {}) });
  const ask = (code: number) => client.invoke(`127.0.0.1:${port}`, code, FIELDS, null, 60_000).catch(() => undefined);
  const answers = await Promise.all(CODES.map(ask));
  await client.close();
  return CODES.flatMap((code, at) => {
    const answer = answers[at];
    const isRefused = answer === undefined || answer.code === ResponseCode.NO_PERMISSION;
    return isRefused || (mayLookUp && requestRow(code).kind === 'lookup') ? [] : `request ${code}: ${answer.code}`;
  });
}

async function byGrpc(port: number, tls: boolean): Promise<string[]> {
  const client = new RawClient(`127.0.0.1:${port}`, 'stranger', { tls });
  const topic = { name: TOPIC };
  const message = { topic, systemProperties: { messageId: '1', messageType: 1 }, body: Buffer.from('x') };
  const request = { topic, group: { name: 'strangers' }, messageQueue: { topic }, messages: [message], batchSize: 1 };
  const methods = ['QueryRoute', 'SendMessage', 'ReceiveMessage'];
  const outcomes = await Promise.all(methods.map((name) => client.call<{ status?: { code: number } }>(name, request)));
  await client.shutdown();
  return methods.filter((_, at) => outcomes[at]!.messages.some(({ status }) => status?.code !== 40100));
}

/** Returns all that a stranger has got from a port. */
async function leaksOf(port: number, mayLookUp: boolean): Promise<string[]> {
  const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\nConnection: close\r\n\r\n`;
  // A slave begins with the offset that it wants. The padding makes a port of another protocol give up.
  const asSlave = Buffer.alloc(8192);
  const raw = [asSlave, ...['/metrics', '/api/topics', '/api/overview'].map((path) => get(path).padEnd(8192, '\n'))];
  const texts = await Promise.all(raw.map((bytes) => answerTo(port, bytes)));
  const found = await Promise.all([
    byRemoting(port, { credentials: null }, mayLookUp),
    byRemoting(port, { credentials: { ...ADMIN, secretKey: 'guessed' } }, mayLookUp),
    byRemoting(port, { credentials: null, tls: { rejectUnauthorized: false } }, mayLookUp),
    byGrpc(port, false),
    byGrpc(port, true),
  ]);
  const shown = texts.filter((text) => text.includes(SECRET) || text.includes(TOPIC)).map(() => 'a body or a name');
  return [...shown, ...found.flat()].map((leak) => `port ${port}: ${leak}`);
}

/** Sends the secret as its owner, and returns what a stranger gets from the ports of all processes. */
async function leaksOfAll(servers: Servers, namesrvAddr: string, owner: SecurityOptions): Promise<string[]> {
  // A DLedger group may still be electing, and a producer would keep the route without a master for a while.
  const send = async () => {
    const producer = new Producer({ namesrvAddr, group: 'owner', logger: silentLogger, ...owner });
    await producer.start();
    return await producer.send({ topic: TOPIC, body: SECRET }).finally(() => producer.close());
  };
  await until(() => send().catch(() => undefined), { everyMs: 100 });
  const ports = servers.processes.flatMap(({ pid }) => withChildren(pid)).flatMap(portsOf);
  assert.ok(ports.length >= 4, `${ports}`);
  return (await Promise.all(ports.map((port) => leaksOf(port, owner.tls === undefined)))).flat();
}

describe('a stranger gets nothing from any port', { skip, concurrency: 2 }, () => {
  for (const [way, { broker, others, owner }] of Object.entries(PROTECTIONS)) {
    for (const [role, start] of Object.entries(SINGLE_FILE)) {
      test(`of ${role}, with ${way}`, async (t) => {
        const servers = new Servers(t);
        assert.deepEqual(await leaksOfAll(servers, await start(servers, broker), owner), []);
      });
    }
    if (others === undefined) continue;
    test(`of a separate name server, controller, container and proxy, with ${way}`, async (t) => {
      const servers = new Servers(t);
      assert.deepEqual(await leaksOfAll(servers, await startSeparately(servers, broker, others), owner), []);
    });
  }
});

test('without any protection, the same stranger is served in every protocol', { skip }, async (t) => {
  const servers = new Servers(t);
  const namesrvAddr = await servers.start({ brokerRole: 'ASYNC_MASTER' });
  const leaks = (await leaksOfAll(servers, namesrvAddr, {})).join('\n');
  for (const leak of ['a body or a name', `request ${RequestCode.GET_ALL_TOPIC_CONFIG}: 0`, 'QueryRoute']) {
    assert.ok(leaks.includes(leak), leak);
  }
});
