// A tag expression says which messages of a topic a consumer wants: `*` for all, or tags with `||` between them.
//
// Client and broker differ on an expression that names no tag. Gantry's client treats a blank expression as `*`, and
// refuses any other expression without a tag. As in RocketMQ, the broker refuses only an expression that consists of
// bars alone. It accepts other expressions without a tag, but they match no message.

/** This expression selects every message. */
export const SUB_ALL = '*';

/** Returns the tags of an expression other than `*`, each once and without the spaces around it. */
export function tagsOf(expression: string, trim = (tag: string): string => tag.trim()): string[] {
  const tags = expression.split('||').map(trim);
  return [...new Set(tags)].filter((tag) => tag !== '');
}

export function isOnlyBars(expression: string): boolean {
  return expression.replaceAll('||', '') === '';
}
