// What must hold of a Raft group at every moment: the properties of the paper's figure 3, and linearizable reads.

import assert from 'node:assert/strict';
import type { Entry, Envelope, Saved } from '../../../src/cluster/raft/index.ts';
import { RaftLog } from '../../../src/cluster/raft/raft-log.ts';
import { crc32 } from '../../../src/common/index.ts';

/** The state is a checksum of all entries so far. */
export function stateAfter(state: string, { term, command }: Entry): string {
  return crc32(Buffer.from(`${state} ${term} ${command}`)).toString(16);
}

export class Safety {
  /** The state at each index, as the first member to get there had it. */
  readonly #states = [''];
  readonly #leaders = new Map<number, string>();
  readonly #votes = new Map<string, string>();

  get committed(): number {
    return this.#states.length - 1;
  }

  get terms(): number {
    return this.#leaders.size;
  }

  leads(id: string, term: number): void {
    assert.equal(this.#leaders.get(term) ?? id, id, `term ${term} has two leaders`);
    this.#leaders.set(term, id);
  }

  sends({ from, to, message }: Envelope): void {
    if (message.type !== 'voted' || message.pre || !message.granted) return;
    const key = `${from} in term ${message.term}`;
    assert.equal(this.#votes.get(key) ?? to, to, `two votes of ${key}`);
    this.#votes.set(key, to);
  }

  reaches(id: string, index: number, state: string): void {
    this.#states[index] ??= state;
    assert.equal(state, this.#states[index], `${id} has applied another history up to entry ${index}`);
  }

  /** If all members lost power now, none that lacks the committed entry could be elected. */
  survives({ index, term }: Entry, disks: ReadonlyMap<string, Saved>): void {
    const logs = new Map([...disks].map(([id, saved]) => [id, new RaftLog(saved)]));
    for (const [id, log] of logs) {
      if (log.snapshot.index >= index || log.termAt(index) === term) continue;
      const voters = Object.keys(log.membership().members).map((voter) => logs.get(voter)!.last);
      const votes = voters.filter((last) => (last.term - log.last.term || last.index - log.last.index) <= 0);
      assert.ok(2 * votes.length <= voters.length, `${id} could be elected without the committed entry ${index}`);
    }
  }
}
