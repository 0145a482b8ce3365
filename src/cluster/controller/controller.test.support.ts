// Controllers on loopback with disks in memory and a clock that the test moves, and brokers that talk to them.

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { readNamesrvSettings } from '../../common/config/index.ts';
import {
  CollectingLogger,
  type FailStop,
  FakeClock,
  type Findings,
  loggedFindings,
  NO_FAIL_STOP,
  SeededRandom,
  silentLogger,
  toJsonBytes,
} from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import {
  type ExtFields,
  RemotingClient,
  type RemotingResponse,
  RemotingServer,
  RequestCode,
} from '../../remoting/index.ts';
import { Controller } from './controller.ts';
import type { ControllerEvents } from './statistics.ts';

/** Requests of the test never time out: their clock stands still. */
const still = { clock: new FakeClock(), logger: silentLogger };

export class Caller {
  readonly client: RemotingClient = new RemotingClient(still);

  ask(
    to: Controller,
    code: keyof typeof RequestCode,
    header: ExtFields = {},
    body?: unknown,
  ): Promise<RemotingResponse> {
    const bytes = typeof body === 'string' ? Buffer.from(body) : toJsonBytes(body);
    return this.client.invoke(
      to.address,
      RequestCode[code],
      { clusterName: 'c', brokerName: 'b', ...header },
      bytes,
      1,
    );
  }
}

export class FakeBroker extends Caller {
  readonly server: RemotingServer = new RemotingServer(still);
  readonly notices: Array<Record<string, string>> = [];
  id = 0;
  address = '';

  async join(controller: Controller): Promise<void> {
    this.server.register(RequestCode.NOTIFY_BROKER_ROLE_CHANGED, (request) => {
      this.notices.push(request.header.toObject());
      request.respond(0);
    });
    this.address = `127.0.0.1:${await this.server.listen('127.0.0.1', 0)}`;
    this.id = Number((await this.ask(controller, 'CONTROLLER_GET_NEXT_BROKER_ID')).ext['nextBrokerId']);
    const idRequest = { appliedBrokerId: this.id, registerCheckCode: `${this.address};1` };
    assert.equal((await this.ask(controller, 'CONTROLLER_APPLY_BROKER_ID', idRequest)).code, 0);
    await this.register(controller);
    await this.heartbeat(controller);
    await this.ask(controller, 'CONTROLLER_ELECT_MASTER', { brokerId: this.id });
  }

  async exit(): Promise<void> {
    await this.server.close(0);
    await this.client.close();
  }

  register(controller: Controller): Promise<RemotingResponse> {
    return this.ask(controller, 'CONTROLLER_REGISTER_BROKER', { brokerId: this.id, brokerAddress: this.address });
  }

  async heartbeat(controller: Controller, more: ExtFields = {}): Promise<void> {
    const header = { brokerId: this.id, brokerAddr: this.address, heartbeatTimeoutMills: 1e12, ...more };
    assert.equal((await this.ask(controller, 'BROKER_HEARTBEAT', header)).code, 0);
  }
}

export class LoopbackControllers extends Caller {
  readonly clock: FakeClock = new FakeClock();
  readonly logger: CollectingLogger = new CollectingLogger();
  readonly findings: Findings = loggedFindings(new CollectingLogger());
  readonly failStop: FailStop = NO_FAIL_STOP;
  readonly fs: MemoryFileSystem = new MemoryFileSystem();
  readonly random: SeededRandom = new SeededRandom(1);
  readonly #t: TestContext;

  constructor(t: TestContext) {
    super();
    this.#t = t;
    t.after(() => this.client.close());
  }

  async start(id = 'n0', peers = 'n0-127.0.0.1:0', events?: ControllerEvents): Promise<Controller> {
    const text = `controllerDLegerSelfId=${id}\ncontrollerDLegerPeers=${peers}\n`;
    const settings = readNamesrvSettings({ file: { path: '/store/controller.conf', text } });
    const controller = await Controller.start({ settings, storePath: '/store', deps: this, events });
    this.#t.after(() => controller.stop());
    return controller;
  }

  /** Three brokers. The first is master in epoch 1. */
  async brokers(controller: Controller, syncStateSet: number[]): Promise<[FakeBroker, FakeBroker, FakeBroker]> {
    const brokers = [new FakeBroker(), new FakeBroker(), new FakeBroker()] as const;
    for (const broker of brokers) {
      this.#t.after(() => Promise.all([broker.client.close(), broker.server.close(0)]));
      await broker.join(controller);
    }
    const header = { masterBrokerId: 1, masterEpoch: 1 };
    await this.ask(controller, 'CONTROLLER_ALTER_SYNC_STATE_SET', header, { syncStateSet, syncStateSetEpoch: 1 });
    return [...brokers];
  }

  /** `id@epoch` */
  async master(controller: Controller): Promise<string> {
    const { ext } = await this.ask(controller, 'CONTROLLER_GET_REPLICA_INFO');
    return `${ext['masterBrokerId'] ?? 'none'}@${ext['masterEpoch']}`;
  }

  /** Lets loop turns pass, and `stepMs` with each, until the condition holds. */
  until<T>(condition: () => T | Promise<T>, stepMs = 0): Promise<NonNullable<T>> {
    const holds = async (): Promise<NonNullable<T> | undefined> => (await condition()) || undefined;
    return until(holds, { what: String(condition), step: () => this.clock.advance(stepMs) });
  }
}
