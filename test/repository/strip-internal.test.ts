import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutInternal, withoutPicksOf } from '../../scripts/strip-internal.ts';

const KEPT = `export declare class A {
    /** Public. */
    one(): void;
    /** @internal */
    readonly released: number;
`;
const INTERNAL = `    /**
     * @internal
     */
    get nested(): {
        a: number;
    };
    /** @internal */
    constructor(secret: string);
`;

test('new internal members leave the declarations, and released ones stay', () => {
  const stripped = withoutInternal(`${KEPT}${INTERNAL}    last: string;\n}\n`, (name) => name === 'A.released');
  assert.equal(stripped, `${KEPT}    protected constructor();\n    last: string;\n}\n`);
});

test('a stripped member is no longer picked', () => {
  const text = "Pick<A, 'one' | 'two'> & Pick<A, 'two'> & Pick<B, 'two'>";
  assert.equal(withoutPicksOf(text, new Set(['A.two'])), "Pick<A, 'one'> & Pick<A, never> & Pick<B, 'two'>");
});
