// Real processes from what `gantry cluster init`, the Helm chart and the compose file say. Neither systemd, Kubernetes
// nor Docker takes part: their commands run here as they stand, with names and folders replaced by local ones.

import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { outputOf } from '../../../src/common/subprocess.test.support.ts';
import { selfSignedCertificate } from '../../../src/remoting/certificate.ts';
import { Machine, Traffic, type Variables } from '../machines.ts';
import type { Env, Suite } from '../runner.ts';
import { prepareProgram, ROOT } from '../toolchain.ts';
import { until } from '../wait.ts';

type Ports = Record<'broker' | 'namesrv' | 'controller' | 'proxy' | 'metrics', number>;

const CHART = join(ROOT, 'charts/gantry');
const SEND_COUNT = 10;
/** A handover would wait half a minute for the routes of clients to expire. */
const SHORT_LINGER = '--linger=1s';
/** This needs escapes in JSON, in a properties file and in a file of variables. */
const PASSWORD = 'a "b" \\c $(d) `é`';

async function output(program: string, ...words: string[]): Promise<string> {
  return await outputOf(program, words);
}

async function freePorts(env: Env): Promise<Ports> {
  const take = (): Promise<number> => env.freePort();
  const broker = await take();
  const namesrv = await take();
  const controller = await take();
  const proxy = await take();
  return { broker, namesrv, controller, proxy, metrics: (await take()) - 2 };
}

function portOptions({ broker, ...others }: Ports): string[] {
  return [`--port=${broker}`, ...Object.entries(others).map(([name, port]) => `--${name}-port=${port}`)];
}

/** Runs a scenario with a source of machines, and ends all their processes afterwards. */
function withMachines(act: (env: Env, next: () => Machine, closing: Array<Pick<Machine, 'close'>>) => Promise<void>) {
  return async (env: Env): Promise<void> => {
    const closing: Array<Pick<Machine, 'close'>> = [];
    let last = 1;
    const next = (): Machine => {
      const machine = new Machine(env.dir, `127.0.0.${++last}`);
      closing.push(machine);
      return machine;
    };
    try {
      await act(env, next, closing);
    } finally {
      for (const part of closing.reverse()) await part.close();
    }
  };
}

const fromUnits = withMachines(async (env, next, closing) => {
  const machines = [next(), next(), next()];
  const ports = await freePorts(env);
  const out = join(env.dir, 'files');
  const hosts = `--hosts=${machines.map(({ ip }) => ip).join()}`;
  const words = ['cluster', 'init', hosts, `--out=${out}`, '--store=data', '--acl', ...portOptions(ports)];
  words.push('--set=gantryStopHandoverSeconds=10');
  await machines[0]!.start(words, { GANTRY_ADMIN_PASSWORD: PASSWORD }).finish();
  const commandOf = ({ ip }: Machine, unit: string, key: string): string[] => {
    const text = readFileSync(join(out, ip, unit), 'utf8').replaceAll('/etc/gantry', join(out, ip));
    return new RegExp(`^${key}=-?/usr/bin/env gantry (.*)`, 'm').exec(text)![1]!.split(' ');
  };
  for (const machine of machines) {
    for (const unit of readdirSync(join(out, machine.ip)).filter((name) => name.endsWith('.service'))) {
      machine.start(commandOf(machine, unit, 'ExecStart'));
    }
  }
  for (const machine of machines) await machine.untilAnswers('broker', ports.metrics, '/readyz?caughtUp');
  const script = 'set -a; . "$0"; exec "$1" -p "JSON.stringify(process.env)"';
  const client = JSON.parse(await output('sh', '-c', script, join(out, '127.0.0.2/client.env'), process.execPath));
  assert.equal(client.ROCKETMQ_SECRET_KEY, PASSWORD);
  const traffic = new Traffic({
    namesrvAddr: client.NAMESRV_ADDR,
    credentials: { accessKey: client.ROCKETMQ_ACCESS_KEY, secretKey: client.ROCKETMQ_SECRET_KEY },
  });
  closing.push(traffic);
  await traffic.start();
  await traffic.send(SEND_COUNT);
  const stranger = await machines[0]!.start(['produce', 'orders', 'x'], { NAMESRV_ADDR: client.NAMESRV_ADDR }).exited;
  assert.equal(stranger.code, 1, 'a send without a login is refused');

  const machineAt = (ip: string): Machine => machines.find((machine) => machine.ip === ip)!;
  const first = machineAt(await traffic.master());
  assert.equal((await first.process('broker').signal('SIGTERM')).code, 0);
  first.start(commandOf(first, 'gantry-broker.service', 'ExecStart'));
  await first.untilAnswers('broker', ports.metrics, '/readyz?caughtUp');
  const second = machineAt(await traffic.master(first.ip));
  await traffic.send(SEND_COUNT);
  // The whole machine fails, with its name server and its controller.
  await second.close();
  await traffic.master(second.ip);
  await traffic.send(SEND_COUNT);
  await traffic.expectAll();
});

interface Container {
  name: 'configure' | 'namesrv' | 'broker' | 'proxy';
  args: string[];
  env: Array<{ name: string; value?: string; valueFrom?: Source }>;
  ports: Array<{ name: string; containerPort: number }>;
  livenessProbe: Probe;
  readinessProbe: Probe;
  lifecycle: { preStop: { exec: { command: string[] } } };
}
type Source = { fieldRef?: { fieldPath: string }; secretKeyRef?: { name: string; key: string } };
type Probe = { httpGet: { path: string; port: string } };
type PodSpec = { initContainers: [Container]; containers: [Container] };
interface Manifest {
  kind: string;
  metadata: { name: string };
  data: Record<string, string>;
  spec: { replicas: number; serviceName?: string; template: { spec: PodSpec } };
}

async function render(env: Env, values: object): Promise<Manifest[]> {
  const file = join(env.dir, 'values.json');
  writeFileSync(file, JSON.stringify(values));
  const text = await output(prepareProgram('helm'), 'template', 'mq', CHART, '-n', 'shop', '-f', file);
  return parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
}

/** Does for one pod what a kubelet does. */
class Pod {
  readonly machine: Machine;
  readonly #name: string;
  readonly #spec: PodSpec;
  readonly #world: { manifests: readonly Manifest[]; local: ReadonlyMap<string, string> };

  /** `world.local` says what stands here for the DNS names of pods, and for the folders that they share. */
  constructor(name: string, spec: PodSpec, machine: Machine, manifests: Manifest[], local: Map<string, string>) {
    this.#name = name;
    this.#spec = spec;
    this.machine = machine;
    this.#world = { manifests, local };
  }

  get kind(): string {
    return this.#spec.containers[0].name;
  }

  async start(): Promise<void> {
    const [configure] = this.#spec.initContainers;
    const [server] = this.#spec.containers;
    await this.#run(configure, configure.args).finish();
    this.#run(server, server.args);
    for (const { httpGet } of [server.livenessProbe, server.readinessProbe]) {
      const { containerPort } = server.ports.find(({ name }) => name === httpGet.port)!;
      await this.machine.untilAnswers(this.kind, containerPort, httpGet.path);
    }
  }

  async preStop(): Promise<void> {
    const [server] = this.#spec.containers;
    const [program, script, ...words] = server.lifecycle.preStop.exec.command;
    assert.deepEqual([program, script], ['node', '/gantry/dist/lib/gantry.js']);
    await this.#run(server, [...words, SHORT_LINGER]).finish();
  }

  async stop(): Promise<void> {
    assert.equal((await this.machine.process(this.kind).signal('SIGTERM')).code, 0);
  }

  #run({ env }: Container, words: readonly string[]) {
    const { dir, ip } = this.machine;
    const localize = (text: string): string =>
      [...this.#world.local]
        .reduce((done, [name, here]) => done.replaceAll(name, here), text)
        .replace(/(^|=)(\/etc\/gantry|\/data)\b/, `$1${dir}$2`)
        .replace(/\b(0\.0\.0\.0|127\.0\.0\.1)\b/, ip);
    const variables: Variables = Object.fromEntries(
      env.map(({ name, value, valueFrom }) => [name, value === undefined ? this.#read(valueFrom!) : localize(value)]),
    );
    const expand = (word: string): string => word.replace(/\$\$|\$\((\w+)\)/g, (_, name) => variables[name] ?? '$');
    return this.machine.start(words.map(expand).map(localize), variables);
  }

  #read({ fieldRef, secretKeyRef }: Source): string {
    if (fieldRef) return { 'metadata.name': this.#name, 'status.podIP': this.machine.ip }[fieldRef.fieldPath]!;
    const { name, key } = secretKeyRef!;
    const secret = this.#world.manifests.find(({ kind, metadata }) => kind === 'Secret' && metadata.name === name)!;
    return Buffer.from(secret.data[key]!, 'base64').toString();
  }
}

const fromChart = withMachines(async (env, next, closing) => {
  const ports = await freePorts(env);
  const tlsFolder = join(env.dir, 'tls');
  const { cert, key } = selfSignedCertificate(Date.now());
  mkdirSync(tlsFolder);
  for (const [name, text] of Object.entries({ 'tls.crt': cert, 'tls.key': key, 'ca.crt': cert })) {
    writeFileSync(join(tlsFolder, name), text);
  }
  const proxy = next();
  const manifests = await render(env, {
    ports,
    proxies: 1,
    // The pods would share its address.
    dashboard: false,
    acl: { enabled: true, adminPassword: PASSWORD, clusterSecret: `${PASSWORD}2` },
    tls: { existingSecret: 'certificate' },
    external: { type: 'LoadBalancer', host: proxy.ip },
    settings: { mappedFileSizeCommitLog: 16 * 2 ** 20 },
  });
  const local = new Map([['/etc/gantry-tls', tlsFolder]]);
  const pods = manifests
    .filter(({ kind }) => kind === 'StatefulSet' || kind === 'Deployment')
    .flatMap(({ kind, metadata, spec }) =>
      Array.from({ length: spec.replicas }, (_, at) => {
        const name = `${metadata.name}-${at}`;
        const machine = kind === 'Deployment' ? proxy : next();
        local.set(`${name}.${spec.serviceName}.shop.svc.cluster.local`, machine.ip);
        return new Pod(name, spec.template.spec, machine, manifests, local);
      }),
    );
  await Promise.all(pods.map((pod) => pod.start()));

  const login = { credentials: { accessKey: 'admin', secretKey: PASSWORD }, tls: { rejectUnauthorized: false } };
  const namesrvAddr = `${pods.find(({ kind }) => kind === 'namesrv')!.machine.ip}:${ports.namesrv}`;
  const traffic = new Traffic({ ...login, namesrvAddr }, { ...login, namesrvAddr: `${proxy.ip}:${ports.proxy}` });
  closing.push(traffic);
  await traffic.start();
  await traffic.send(SEND_COUNT);
  // A rolling update goes from the last pod to the first.
  for (const pod of pods.filter(({ kind }) => kind === 'broker').reverse()) {
    await pod.preStop();
    await traffic.master(pod.machine.ip);
    await pod.stop();
    await traffic.send(SEND_COUNT);
    await pod.start();
  }
  await traffic.expectAll();
});

async function lintAndRefusals(env: Env): Promise<void> {
  await output(prepareProgram('helm'), 'lint', '--strict', CHART);
  const manifests = await render(env, { brokers: 2 });
  const named = (wanted: string) => manifests.flatMap(({ kind, metadata }) => (kind === wanted ? metadata.name : []));
  assert.deepEqual(named('StatefulSet').sort(), ['mq-broker-a', 'mq-broker-b', 'mq-namesrv']);
  assert.deepEqual(named('PodDisruptionBudget').sort(), ['mq-broker-a', 'mq-broker-b', 'mq-namesrv', 'mq-proxy']);
  assert.deepEqual(named('Secret'), []);
  const refused: Array<[object, RegExp]> = [
    [{ replica: 3 }, /replica/],
    [{ brokers: 27 }, /brokers/],
    [{ acl: { enabled: true } }, /needs acl.existingSecret/],
    [{ acl: { existingSecret: 'passwords' } }, /acl.enabled is false/],
    [{ external: { type: 'LoadBalancer' } }, /needs external.host/],
    [{ external: { type: 'NodePort', host: 'mq.example' } }, /from 30000 to 32767/],
  ];
  for (const [values, reason] of refused) {
    // The message begins with the command, whose paths must not count.
    await assert.rejects(render(env, values), new RegExp(`has ended with 1: .*${reason.source}`, 's'));
  }
}

const fromCompose = withMachines(async (env, next, closing) => {
  type Service = { command: string[] };
  const file = join(ROOT, 'compose.replicas.yaml');
  const text = await output(prepareProgram('docker-compose'), '-f', file, 'config', '--format', 'json');
  const { configure, ...services } = JSON.parse(text).services as Record<string, Service>;
  const machines = new Map(Object.keys(services).map((name) => [name, next()]));
  const ports = await freePorts(env);
  const dashboardPort = await env.freePort();
  const out = join(env.dir, 'files');
  const proxy = machines.get('proxy')!;
  const localize = (word: string, ip: string): string =>
    word
      .replace(/\b(0\.0\.0\.0|127\.0\.0\.1|localhost)\b/, ip)
      .replace(/\b(broker|namesrv)-\d\b/g, (name) => machines.get(name)!.ip)
      .replace(/^808\d$/, String(dashboardPort))
      .replace(/^\/etc\/gantry/, out);
  // Without --listen, each server listens on its own address. Of an option that is repeated, the last counts.
  const words = configure!.command
    .filter((word) => !word.startsWith('--listen'))
    .map((word) => localize(word, proxy.ip));
  await proxy.start([...words, `--out=${out}`, '--store=data', ...portOptions(ports)]).finish();
  const socketOf = (name: string) => ({ GANTRY_HEALTH_SOCKET: `${name}-${process.pid}` });
  for (const [name, machine] of machines) {
    const command = services[name]!.command.map((word) => localize(word, machine.ip));
    machine.start(command, socketOf(name));
  }
  for (const name of machines.keys()) {
    const isHealthy = () =>
      outputOf(process.execPath, [join(ROOT, 'dist/lib/health-check.js')], { env: socketOf(name) }).then(
        () => true,
        () => false,
      );
    await until(`${name} is healthy`, isHealthy, 120_000);
  }
  const namesrvAddr = `${machines.get('namesrv-1')!.ip}:${ports.namesrv}`;
  const traffic = new Traffic({ namesrvAddr }, { namesrvAddr: `${proxy.ip}:${ports.proxy}` });
  closing.push(traffic);
  await traffic.start();
  await traffic.send(SEND_COUNT);
  const master = await traffic.master();
  await [...machines.values()].find(({ ip }) => ip === master)!.close();
  await traffic.master(master);
  await traffic.send(SEND_COUNT);
  await traffic.expectAll();
});

export const clusterInit: Suite = {
  name: 'cluster-init',
  needs: [],
  shared: 'none',
  long: true,
  scenarios: [{ name: 'its units start a cluster that outlives a handover and a machine', run: fromUnits }],
};

export const helm: Suite = {
  name: 'helm',
  needs: ['helm'],
  shared: 'none',
  long: true,
  scenarios: [
    { name: 'the chart passes the linter, and refuses values that cannot work', run: lintAndRefusals },
    { name: 'its pods, with ACL and TLS, lose nothing in a rolling update', run: fromChart },
  ],
};

export const compose: Suite = {
  name: 'compose',
  needs: ['docker-compose'],
  shared: 'none',
  long: true,
  scenarios: [{ name: 'its services become healthy, and outlive their master', run: fromCompose }],
};
