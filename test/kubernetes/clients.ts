// Gantry's client and both of Java's, in a pod beside the release. Each sends to a topic of its own, and consumes it.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Child, Row } from '../interop/child.ts';
import type { JavaTools } from '../interop/toolchain.ts';
import type { Namespace } from './namespace.ts';

export interface ClientOptions {
  readonly image: string;
  readonly javaImage: string;
  readonly password: string;
  readonly java: Readonly<Record<'java-remoting' | 'java-grpc', JavaTools>>;
}

/** Each is the name of a client, of its topic and of its consumer group. */
export const CLIENTS = ['gantry', 'java-remoting', 'java-grpc'] as const;
const NAME_SERVERS = 'mq-namesrv:9876';
const CATCH_UP_MS = 180_000;
/** A step is judged only after this many more sends, so that a client which is stuck cannot pass. */
const SENDS_AFTER = 25;

const numbers = (rows: readonly Row[], key: string): number[] =>
  rows.flatMap((row) => (key in row ? Number(row[key]) : []));

export class Clients {
  readonly #namespace: Namespace;
  readonly #options: ClientOptions;
  readonly #running: Array<{ name: string; child: Child; judgedRows: number }> = [];

  constructor(namespace: Namespace, options: ClientOptions) {
    this.#namespace = namespace;
    this.#options = options;
  }

  async createPod(): Promise<void> {
    const { image, java, javaImage, password } = this.#options;
    const variables = { NAMESRV_ADDR: NAME_SERVERS, ROCKETMQ_ACCESS_KEY: 'admin', ROCKETMQ_SECRET_KEY: password };
    const containers = Object.entries({ gantry: image, java: javaImage }).map(([name, image]) => ({
      name,
      image,
      imagePullPolicy: 'IfNotPresent',
      command: ['sleep', 'infinity'],
      env: Object.entries(variables).map(([name, value]) => ({ name, value })),
      resources: { requests: { cpu: '100m' } },
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    }));
    const securityContext = { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: 'RuntimeDefault' } };
    const spec = { containers, securityContext, automountServiceAccountToken: false, terminationGracePeriodSeconds: 1 };
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'clients' }, spec };
    await this.#namespace.run('kubectl', ['create', '--filename=-'], JSON.stringify(pod));
    await this.#namespace.run('kubectl', ['wait', '--for=condition=Ready', '--timeout=10m', 'pod/clients']);
    for (const [name, { classPath }] of Object.entries(java)) {
      const folders = classPath.split(':').flatMap((entry) => ['-C', entry.replace(/\*$/, ''), '.']);
      const archive = execFileSync('tar', ['-chf', '-', ...folders], { maxBuffer: 1 << 30 });
      await this.#exec('java', ['sh', '-c', `mkdir /tmp/${name} && tar -xf - -C /tmp/${name}`], archive);
    }
  }

  /** Runs a command of `gantry` as the administrator. */
  gantry(command: string, input?: string): Promise<string> {
    return this.#exec('gantry', ['gantry', ...command.split(' ')], input);
  }

  async start(): Promise<void> {
    for (const name of CLIENTS) {
      const child = this.#namespace.startClient(name, name === 'gantry' ? name : 'java', this.#commandOf(name));
      const first = await child.until('it consumes', (rows) => numbers(rows, 'got')[0], CATCH_UP_MS);
      // A new group of gRPC begins at the end, so it is not owed what was sent before its first request.
      const judgedRows = name === 'java-grpc' && first > 0 ? child.rows.length : 0;
      this.#running.push({ name, child, judgedRows });
    }
  }

  /** Prints what each client has done since the last call. Returns whether all sends succeeded and were consumed. */
  async judge(): Promise<boolean> {
    const verdicts = this.#running.map(async (client) => {
      const { child, name } = client;
      const from = child.rows.length;
      await child.until('it sends', (rows) => numbers(rows.slice(from), 'sent').length >= SENDS_AFTER, CATCH_UP_MS);
      const rows = child.rows.slice(client.judgedRows);
      client.judgedRows += rows.length;
      const sent = numbers(rows, 'sent');
      const missing = (): number => {
        const got = new Set(numbers(child.rows, 'got'));
        return sent.filter((number) => !got.has(number)).length;
      };
      await child.until('all is consumed', () => missing() === 0, CATCH_UP_MS).catch(console.error);
      const failed = rows.filter((row) => 'failed' in row);
      console.log(`  ${name}: ${sent.length} sent, ${failed.length} failed, ${missing()} missing`);
      for (const row of failed.slice(0, 5)) console.log(`    ${JSON.stringify(row)}`);
      return failed.length === 0 && missing() === 0;
    });
    return (await Promise.all(verdicts)).every(Boolean);
  }

  #commandOf(name: (typeof CLIENTS)[number]): string[] {
    if (name === 'gantry') {
      const script = readFileSync(join(import.meta.dirname, 'own-client.js'), 'utf8');
      return ['node', '--input-type=module', '-e', script.replace('../../src/entry/client.js', 'gantry/client'), name];
    }
    const jvm = ['java', '-Xmx256m', '-XX:TieredStopAtLevel=1', `-Duser.home=/tmp/${name}`];
    const program = ['-cp', `/tmp/${name}:/tmp/${name}/*`, 'gantry.interop.Main', 'traffic', '--topic', name];
    const address = name === 'java-grpc' ? ['--endpoints', 'mq-proxy:8081'] : ['--namesrv', NAME_SERVERS];
    return [...jvm, ...program, ...address, '--user', 'admin', '--password', this.#options.password];
  }

  #exec(container: string, command: readonly string[], input?: string | Buffer): Promise<string> {
    return this.#namespace.run('kubectl', ['exec', '-i', 'clients', '-c', container, '--', ...command], input);
  }
}
