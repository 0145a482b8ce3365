// Reads a page of metrics, and refuses what Prometheus would refuse.

import assert from 'node:assert/strict';

export interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export class Scrape {
  readonly samples: Sample[] = [];
  readonly types: Map<string, string> = new Map();

  static async of(url: string): Promise<Scrape> {
    const response = await fetch(`${url}/metrics`);
    const text = await response.text();
    assert.equal(response.status, 200, text);
    return new Scrape(text);
  }

  constructor(text: string) {
    for (const [, name, type] of text.matchAll(/^# TYPE (\S+) (\S+)$/gm)) {
      assert.ok(!this.types.has(name!), `two types for ${name}`);
      this.types.set(name!, type!);
    }
    const seen = new Set<string>();
    for (const line of text.split('\n').filter((one) => /^[^#]/.test(one))) {
      const [, name = '', list = '', value] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? assert.fail(line);
      assert.ok(!seen.has(name + list), `twice: ${line}`);
      seen.add(name + list);
      const pairs = [...list.matchAll(/(\w+)=("(?:[^"\\]|\\.)*")/g)].map(([, key, quoted]) => [
        key,
        JSON.parse(quoted!),
      ]);
      this.samples.push({ name, labels: Object.fromEntries(pairs), value: Number(value) });
    }
  }

  /** The sum of the samples that have these labels; undefined if there is none. */
  sum(name: string, labels: Record<string, string> = {}): number | undefined {
    const found = this.samples.filter(
      (sample) => sample.name === name && Object.entries(labels).every(([key, value]) => sample.labels[key] === value),
    );
    return found.length === 0 ? undefined : found.reduce((sum, { value }) => sum + value, 0);
  }
}
