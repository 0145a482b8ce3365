// Takes the members that are marked `@internal` out of a declaration file, so that no program can come to depend on them.
// The compiler's own `stripInternal` would also take those that releases have shipped, and programs would stop compiling.

/** A docstring and its member, which ends at the first semicolon on a line with the same indentation. */
const MEMBER = /^( +)(\/\*\*(?:(?!\*\/)[\s\S])*\*\/)\n\1(\S.*;|\S[\s\S]*?\n\1\S.*;)\n/gm;
const OWNER = /^(?:export |declare |abstract )*(?:class|interface|type|const|function) (\w+)/gm;
const NAME = /^(?:(?:protected|static|abstract|readonly|get|set) )*([^?:(<]+)/;

/** `isKept` gets names such as `Broker.internals`. */
export function withoutInternal(text: string, isKept: (name: string) => boolean): string {
  return text.replaceAll(MEMBER, (whole: string, indent: string, doc: string, member: string, at: number) => {
    if (!doc.includes('@internal')) return whole;
    const owner = [...text.slice(0, at).matchAll(OWNER)].at(-1)?.[1];
    const name = NAME.exec(member)![1];
    if (isKept(`${owner}.${name}`)) return whole;
    // A class without a constructor would seem to have a public one.
    return name === 'constructor' ? `${indent}protected constructor();\n` : '';
  });
}

/** Takes the members that were stripped out of each `Pick`, which would not compile with them. */
export function withoutPicksOf(text: string, stripped: ReadonlySet<string>): string {
  return text.replaceAll(/\bPick<(\w+), ('\w+'(?: \| '\w+')*)>/g, (_, owner: string, keys: string) => {
    const kept = keys.split(' | ').filter((key) => !stripped.has(`${owner}.${key.slice(1, -1)}`));
    return `Pick<${owner}, ${kept.join(' | ') || 'never'}>`;
  });
}
