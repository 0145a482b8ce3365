// A namespace of its own on the cluster of KUBECONFIG, with the release "mq". Nothing outside it is changed.

import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from '../../src/common/until.test.support.ts';
import { Child } from '../interop/child.ts';

export interface Pod {
  readonly metadata: { name: string; uid: string; deletionTimestamp?: string };
  readonly spec: { nodeName: string };
  readonly status: { podIP: string; containerStatuses?: Array<{ ready: boolean; started: boolean }> };
}

interface Workload {
  readonly metadata: { generation: number };
  readonly spec: { replicas: number };
  readonly status: { observedGeneration?: number; updatedReplicas?: number };
}

export const PATIENCE = { limitMs: 900_000, everyMs: 3000 };
const OF_RELEASE = '--selector=app.kubernetes.io/instance=mq';

export class Namespace {
  readonly name: string = `gantry-test-${randomBytes(4).toString('hex')}`;
  readonly #logFolder: string;
  readonly #followed = new Set<string>();

  constructor(logFolder: string) {
    this.#logFolder = logFolder;
  }

  async run(program: 'helm' | 'kubectl', words: readonly string[], input: string | Buffer = ''): Promise<string> {
    const running = promisify(execFile)(program, [`--namespace=${this.name}`, ...words], { maxBuffer: 1 << 26 });
    running.child.stdin!.on('error', () => {}).end(input);
    return (await running).stdout;
  }

  /** Starts a program in a container of the clients' pod. */
  startClient(name: string, container: string, command: readonly string[]): Child {
    const words = [`--namespace=${this.name}`, 'exec', 'clients', '-c', container, '--', ...command];
    return Child.client(name, 'kubectl', words, { logFile: join(this.#logFolder, `${name}.log`) });
  }

  /** Lists the servers' pods. It also begins to save their logs, which Kubernetes deletes with them. */
  async pods(): Promise<Pod[]> {
    const pods = await this.#list<Pod>('pods');
    for (const { metadata, status } of pods) {
      if (this.#followed.has(metadata.uid) || !status.containerStatuses?.[0]?.started) continue;
      this.#followed.add(metadata.uid);
      const words = [`--namespace=${this.name}`, 'logs', '--follow', metadata.name];
      Child.server(metadata.name, 'kubectl', words, { logFile: join(this.#logFolder, `${metadata.name}.log`) });
    }
    return pods;
  }

  /** Waits until all pods are up to date and ready, and those that they replace are gone. */
  async settle(): Promise<void> {
    const isReady = ({ metadata, status }: Pod): boolean =>
      metadata.deletionTimestamp === undefined && status.containerStatuses?.[0]?.ready === true;
    const isUpdated = ({ metadata, spec, status }: Workload): boolean =>
      status.observedGeneration === metadata.generation && status.updatedReplicas === spec.replicas;
    const isSettled = async (): Promise<boolean> => {
      const workloads = await this.#list<Workload>('statefulsets,deployments');
      const pods = await this.pods();
      const wanted = workloads.reduce((sum, { spec }) => sum + spec.replicas, 0);
      return workloads.every(isUpdated) && pods.length === wanted && pods.every(isReady);
    };
    await until(isSettled, { what: 'all pods are up to date and ready', ...PATIENCE });
  }

  /** Evicts a pod as `kubectl drain` does, which waits for the disruption budget. */
  async evict({ metadata: { name } }: Pod): Promise<void> {
    const words = ['create', `--raw=/api/v1/namespaces/${this.name}/pods/${name}/eviction`, '--filename=-'];
    const eviction = JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } });
    const isEvicted = () =>
      this.run('kubectl', words, eviction).then(
        () => true,
        (error) => (/disruption budget/.test(String(error)) ? false : Promise.reject(error)),
      );
    await until(isEvicted, { what: `${name} is evicted`, ...PATIENCE });
  }

  async #list<T>(kinds: string): Promise<T[]> {
    return JSON.parse(await this.run('kubectl', ['get', kinds, OF_RELEASE, '--output=json'])).items;
  }
}
