/**
 * Returns a name as one word of a command that an operator may paste into a shell. RocketMQ allows `|` in the names of
 * topics and groups, and a key can hold any character.
 */
export function shellWord(name: string): string {
  return /^[\w%+,./:=@-]+$/.test(name) ? name : `'${name.replaceAll("'", `'\\''`)}'`;
}
