// The quotas that administrators have set (config/gantryQuotas.json), keyed by their resources.
//
// The file is `{"table":{"Topic:NAME":{"sendMessages":N}}}`. A limit is a number or `"unlimited"`.

import type { JsonObject } from '../../../common/index.ts';
import type { Quota, QuotaKind, QuotaLimit } from '../../../protocol/index.ts';
import { DEFAULT_BURST_MS, isLimit } from '../../../protocol/quotas/index.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';

export class QuotaTable extends EntryTable {
  /** Whether the default quota of a kind leaves this name alone. */
  readonly #isExempt: (kind: QuotaKind, name: string) => boolean;

  constructor(deps: ConfigDependencies, isExempt: (kind: QuotaKind, name: string) => boolean) {
    super(deps, 'gantryQuotas.json');
    this.#isExempt = isExempt;
  }

  list(only?: string): Quota[] {
    const resources = only === undefined ? [...this.keys()].sort() : this.entry(only) === undefined ? [] : [only];
    return resources.map((resource) => ({ ...this.entry(resource), resource }));
  }

  /** Returns the resource's own limit, or else the default one. Infinity stands for none. */
  limitOf(kind: QuotaKind, name: string, limit: QuotaLimit): number {
    const own = this.entry(`${kind}:${name}`)?.[limit];
    const value = own ?? (this.#isExempt(kind, name) ? undefined : this.entry(`${kind}:*`)?.[limit]);
    return isLimit(value) ? value : Number.POSITIVE_INFINITY;
  }

  burstMsOf(kind: QuotaKind, name: string): number {
    const ms = this.limitOf(kind, name, 'burstMs');
    return Number.isFinite(ms) ? ms : DEFAULT_BURST_MS;
  }

  hasAny(kind: QuotaKind, limits: readonly QuotaLimit[]): boolean {
    for (const resource of this.keys()) {
      if (resource.startsWith(kind) && limits.some((limit) => isLimit(this.entry(resource)![limit]))) return true;
    }
    return false;
  }

  protected override decode(json: JsonObject): void {
    super.decode(json);
    this.entryNamed('');
  }
}
