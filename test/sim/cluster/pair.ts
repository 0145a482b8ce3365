// Two simulated machines, for tests that arrange one situation.

import { DefaultHAService, type HASocket } from '../../../src/cluster/replication/ha/index.ts';
import type { MessageStoreConfig, PutResult } from '../../../src/store/index.ts';
import { checkQueue, checkSameLog } from './checks.ts';
import { Machine } from './machine.ts';
import { Network } from './network.ts';
import { Life, Timeline } from './timeline.ts';

type Settings = Partial<MessageStoreConfig>;

/** The end of a connection at which a test plays the other broker. */
export class RawPeer {
  socket: HASocket | undefined;
  got: Buffer = Buffer.alloc(0);
  isClosed = false;

  received(bytes: Uint8Array): void {
    this.got = Buffer.concat([this.got, bytes]);
  }

  closed(): void {
    this.isClosed = true;
  }

  say(...hex: string[]): void {
    this.socket!.write(Buffer.from(hex.join(''), 'hex'));
  }
}

export const i32 = (value: number): string => (value >>> 0).toString(16).padStart(8, '0');
export const i64 = (value: number): string => i32(value < 0 ? -1 : 0) + i32(value);

export class Pair {
  readonly time: Timeline = new Timeline(1);
  readonly network: Network = new Network(this.time);
  readonly master: Machine = new Machine('master', this.network);
  readonly slave: Machine = new Machine('slave', this.network);
  #masterService: DefaultHAService | undefined;
  #sent = 0;

  async start(machine: Machine, settings: Settings = {}, enableSlaveActingMaster = false): Promise<DefaultHAService> {
    const brokerRole = machine === this.master ? 'SYNC_MASTER' : 'SLAVE';
    const running = await this.time.settle(machine.start({ brokerRole, ...settings }));
    const masterForks = async () => this.#masterService?.runtimeInfo().gantryForks ?? [];
    const ha = new DefaultHAService({ ...running, enableSlaveActingMaster, masterForks });
    if (machine === this.master) this.#masterService = ha;
    await ha.listen(undefined, 0);
    ha.setMaster('master');
    await this.time.pass(100);
    return ha;
  }

  /** Sends different messages, whose records have `size` bytes. Returns the last answer. */
  async send(count = 1, machine: Machine = this.master, size = 1000): Promise<PutResult> {
    const answers = Array.from({ length: count }, () => machine.send(Buffer.alloc(size - 92, `${this.#sent++} `)));
    return await this.time.settle(answers.at(-1)!);
  }

  async expectCopy(): Promise<void> {
    await this.time.pass(3000);
    checkSameLog(this.slave, this.master);
    await this.time.settle(checkQueue(this.slave, 0));
  }

  rawSlave(): RawPeer {
    const peer = new RawPeer();
    peer.socket = this.network.of('raw', new Life(this.time)).connect('master', peer);
    return peer;
  }

  /** Takes the master's address. The list gets one peer for each connection. */
  async rawMaster(): Promise<RawPeer[]> {
    const peers: RawPeer[] = [];
    await this.network.of('master', new Life(this.time)).listen(undefined, 0, (socket) => {
      peers.push(Object.assign(new RawPeer(), { socket }));
      return peers.at(-1);
    });
    return peers;
  }
}
