// Starts, changes and stops the servers that RocketMQ's integration tests ask for through our stand-ins.

import { portOf } from '../../../src/common/free-ports.test.support.ts';
import type { Row } from '../child.ts';
import { call } from '../probe.ts';
import type { Env } from '../runner.ts';
import type { RunningBroker } from '../system.ts';
import { InteropError } from '../wait.ts';

const UPDATE_BROKER_CONFIG = 25;
const UPDATE_NAMESRV_CONFIG = 318;

/** The tests give these settings to the proxy that they would start themselves. */
const PROXY_CONF = {
  longPollingReserveTimeInMillis: 500,
  minInvisibleTimeMillsForRecv: 3,
  grpcClientConsumerMinLongPollingTimeoutMillis: 0,
};

/**
 * The tests set these to RocketMQ's defaults, which the stand-ins don't pass on, since nothing changes. Gantry must be
 * given them, or a retry keeps its priority.
 */
const PRIORITY_CONF = { popFromRetryProbabilityForPriority: 0, useSeparateRetryQueue: false };

/** The tests expect the first broker to be the one with a proxy inside. */
const FIRST_BROKER = 'TestBrokerName_1';

export class TestServers {
  readonly #env: Env;
  /** The last broker of each name. It may have been stopped. */
  readonly #brokers = new Map<string, RunningBroker>();
  #namesrvAddr = '';
  #clusterProxy: RunningBroker | undefined;

  constructor(env: Env) {
    this.#env = env;
  }

  /** Does what a line of the stand-ins asks for, and returns the result, which is mostly an address. */
  async serve(row: Row): Promise<string> {
    const details = row['details'] as Record<string, string>;
    const { brokerName = '', name, value, mode } = details;
    switch (row['ask']) {
      case 'startNamesrv':
        this.#namesrvAddr = (await this.#env.startNamesrv(this.#env.sutKind)).addr;
        return this.#namesrvAddr;
      case 'startBroker':
        return await this.#startBroker(brokerName, details);
      case 'stopBroker':
        await this.#broker(brokerName).stop();
        return '';
      case 'setInBroker':
        return await update(this.#broker(brokerName).brokerAddr, UPDATE_BROKER_CONFIG, `${name}=${value}`);
      case 'setInNamesrv':
        return await update(this.#namesrvAddr, UPDATE_NAMESRV_CONFIG, `${name}=${value}`);
      case 'findProxy':
        return (await this.#proxy(mode)).grpcAddr!;
      default:
        throw new InteropError(`the stand-ins asked for ${row['ask']}, which is unknown`);
    }
  }

  /** A broker that is started again keeps its port, since the name server and the clients still know that one. */
  async #startBroker(brokerName: string, settings: Record<string, string>): Promise<string> {
    // The tests choose port 0 for replication and DLedger. An outside server needs to be told a real one.
    const { haListenPort: _, ...conf } = settings;
    if (conf['dLegerPeers'] !== undefined) conf['dLegerPeers'] = `n0-127.0.0.1:${await this.#env.freePort()}`;
    const before = this.#brokers.get(brokerName);
    const broker = await this.#env.startBroker(this.#env.sutKind, {
      brokerName,
      namesrvAddr: this.#namesrvAddr,
      storeDir: settings['storePathRootDir']!,
      plain: true,
      conf: { ...PRIORITY_CONF, ...conf },
      ...(before && { port: portOf(before.brokerAddr) }),
      ...(brokerName === FIRST_BROKER && { grpcPort: 0, proxyConf: PROXY_CONF }),
    });
    this.#brokers.set(brokerName, broker);
    return broker.brokerAddr;
  }

  async #proxy(mode: string | undefined): Promise<RunningBroker> {
    const first = this.#broker(FIRST_BROKER);
    if (mode === 'local') return first;
    this.#clusterProxy ??= await this.#env.startProxy(this.#env.sutKind, first, {
      ...PROXY_CONF,
      rocketMQClusterName: 'DefaultCluster',
    });
    return this.#clusterProxy;
  }

  #broker(name: string): RunningBroker {
    const broker = this.#brokers.get(name);
    if (broker === undefined) throw new InteropError(`no broker ${name} was started`);
    return broker;
  }
}

async function update(addr: string, code: number, line: string): Promise<string> {
  const answer = await call(addr, code, {}, Buffer.from(line));
  if (answer.code !== 0) throw new InteropError(`${line} was refused: ${answer.remark}`);
  return '';
}
