import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutInternal } from '../scripts/strip-internal.ts';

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
