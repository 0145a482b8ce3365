// Finds keys that the index has lost. An index file cannot be rewritten while it is in use, so the index keeps such
// keys in memory, where look-ups find them. After a restart the next pass finds them again.
//
// The units of all keys are compared. Its slots and links are tried with one key for each MiB of the log, along at most
// 1,000 units of a chain.

import { countOf, type Findings } from '../../../common/index.ts';
import { type RecordView, SysFlag } from '../../../message/index.ts';
import type { RecordProperties } from '../../derived/dispatch/index.ts';
import { type ExpectedKey, type IndexService, keyHash } from '../../derived/index-file/index.ts';
import type { DamageRegistry } from './damage-registry.ts';

const SPACE = 0x20;

export class IndexCheck {
  /** The number of lost keys that did not fit into memory, in the present or the last pass. */
  unrepaired = 0;
  readonly #index: IndexService;
  readonly #findings: Findings;
  readonly #registry: DamageRegistry;
  #keys: ExpectedKey[] = [];
  #unrepairedInPass = 0;

  constructor(index: IndexService, findings: Findings, registry: DamageRegistry) {
    this.#index = index;
    this.#findings = findings;
    this.#registry = registry;
  }

  /** Notes the keys of an intact record. Tags are left out, since older versions of RocketMQ do not index them. */
  expect(bytes: Uint8Array, record: RecordView, seed: number, properties: RecordProperties): void {
    if ((record.sysFlag & SysFlag.TRANSACTION_MASK) === SysFlag.TRANSACTION_ROLLBACK) return;
    const { physicalOffset, storeTimestamp } = record;
    const { keysStart, keysEnd, uniqKeyStart, uniqKeyEnd } = properties;
    if (uniqKeyEnd > uniqKeyStart) {
      this.#keys.push({ hash: keyHash(seed, bytes, uniqKeyStart, uniqKeyEnd), physicalOffset, storeTimestamp });
    }
    for (let start = keysStart, end = start; start < keysEnd; start = ++end) {
      while (end < keysEnd && bytes[end] !== SPACE) end++;
      if (end > start) this.#keys.push({ hash: keyHash(seed, bytes, start, end), physicalOffset, storeTimestamp });
    }
  }

  /** Looks up the noted keys in the index. The result is used only if `holds` says that the log is unchanged. */
  async compare(holds: () => boolean): Promise<void> {
    const keys = this.#keys;
    this.#keys = [];
    const lost = keys.length > 0 && holds() ? await this.#index.findLost(keys) : [];
    if (lost.length === 0 || !holds()) return;
    for (const key of lost) {
      const line = `the index had lost a key of the record at ${key.physicalOffset}; look-ups find it again`;
      if (this.#index.keepLost(key)) this.#registry.noteRepaired('index', line);
      else this.unrepaired = Math.max(this.unrepaired, ++this.#unrepairedInPass);
    }
    if (this.unrepaired === 0) return;
    this.#findings.raise({
      id: 'index-damaged',
      severity: 'warning',
      text:
        'The IndexFile is corrupt, and has lost more keys than the broker can hold in memory ' +
        `instead. Look-ups miss the messages of ${countOf(this.unrepaired, 'key')}.`,
      advice: 'Stop the broker and run "gantry store rebuild DIRECTORY --yes".',
    });
  }

  endPass(): void {
    this.unrepaired = this.#unrepairedInPass;
    this.#unrepairedInPass = 0;
    if (this.unrepaired === 0) this.#findings.clear('index-damaged');
  }
}
