// Divides the table of topics or of groups into the pages that RocketMQ's tools and slaves ask for, in the order of names.

import type { Clock } from '../../../common/index.ts';
import { parseJson, type Request } from '../../../remoting/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { DataVersion } from '../../base/data-version.ts';
import { sortedInTurns } from '../../base/in-turns.ts';

interface Table {
  readonly changeCount: number;
  readonly dataVersion: DataVersion;
  names(): Iterable<string>;
}

interface Dependencies {
  readonly clock: Clock;
  readonly config: BrokerConfig;
}

export class TablePages {
  readonly #deps: Dependencies;
  readonly #table: Table;
  readonly #startField: string;
  readonly #countField: string;
  /** All pages of one state of the table share one sort. */
  #sorted: { readonly changeCount: number; readonly names: Promise<string[]> } | undefined;

  constructor(deps: Dependencies, table: Table, startField: string, countField: string) {
    this.#deps = deps;
    this.#table = table;
    this.#startField = startField;
    this.#countField = countField;
  }

  /**
   * Returns the names on the page that a request asks for, or undefined if it gets the whole table. They are those of
   * the table at the time of the call, so some may be gone when the result comes.
   */
  namesFor({ header }: Request): Promise<string[]> | undefined {
    const { enableSplitMetadata, splitMetadataSize } = this.#deps.config;
    const seen = header.get('dataVersion');
    if (!enableSplitMetadata || (header.get(this.#startField) ?? header.get(this.#countField) ?? seen) === undefined) {
      return undefined;
    }
    const { changeCount, dataVersion } = this.#table;
    const start = pageStart(dataVersion, header.intOr(this.#startField, 0), seen);
    const count = Math.min(splitMetadataSize, header.intOr(this.#countField, splitMetadataSize));
    if (this.#sorted?.changeCount !== changeCount) {
      this.#sorted = { changeCount, names: sortedInTurns(this.#deps.clock, [...this.#table.names()]) };
    }
    return this.#sorted.names.then((names) => names.slice(start, start + count));
  }
}

/** Returns where a page starts. Paging restarts at 0 if the table has changed since the first page. */
function pageStart(current: DataVersion, wanted: number, seen: string | undefined): number {
  if (wanted <= 0) return 0;
  if (seen === undefined || seen.trim() === '') return 0;
  const json = parseJson(seen);
  const same = typeof json === 'object' && json !== null && current.equals(json as Partial<DataVersion>);
  return same ? wanted : 0;
}
