// Describes which names a disk can hold and tell apart. The usual disks of macOS and Windows treat `orders` and
// `Orders` as the same name, and Windows forbids some characters and the names of its devices.

export interface NameRules {
  /** Names that differ only in case, or in how an accented letter is encoded, name the same file. */
  readonly ignoresCase: boolean;
  /** Whether the rules of Windows apply. They also apply to a FAT or exFAT disk on another system. */
  readonly isWindows: boolean;
}

/** The usual disks of Linux have these rules. */
export const ANY_NAME: NameRules = { ignoresCase: false, isWindows: false };

// biome-ignore lint/suspicious/noControlCharactersInRegex: Windows forbids them.
const WINDOWS_CHARACTERS = /[\u0000-\u001f<>:"\\|?*]/;
const WINDOWS_DEVICES = /^(CON|PRN|AUX|NUL|CONIN\$|CONOUT\$|(COM|LPT)[1-9¹²³]) *(\.|$)/i;

export function holdsAnyName({ ignoresCase, isWindows }: NameRules): boolean {
  return !ignoresCase && !isWindows;
}

/** Returns a form of the name that is equal for all names which the disk cannot tell apart. */
export function foldName({ ignoresCase }: NameRules, name: string): string {
  return ignoresCase ? name.normalize('NFD').toUpperCase().toLowerCase() : name;
}

/** Returns why the disk cannot hold a name, or undefined if it can. */
export function whyForbidden({ isWindows }: NameRules, name: string): string | undefined {
  if (!isWindows) return undefined;
  const character = WINDOWS_CHARACTERS.exec(name)?.[0];
  if (character !== undefined) return `the store's disk allows no ${JSON.stringify(character)} in the name of a folder`;
  if (WINDOWS_DEVICES.test(name)) return 'Windows keeps that name for a device';
  return /[. ]$/.test(name) ? "the store's disk allows no dot or space at the end of a folder's name" : undefined;
}

/** Returns why a folder cannot have this name next to the folders named `others`, or undefined if it can. */
export function nameFault(rules: NameRules, name: string, others: Iterable<string>): string | undefined {
  const forbidden = whyForbidden(rules, name);
  if (forbidden !== undefined || !rules.ignoresCase) return forbidden;
  const folded = foldName(rules, name);
  for (const other of others) {
    if (other !== name && foldName(rules, other) === folded) {
      return `it differs only in case from ${other}, and the store's disk cannot tell such names apart`;
    }
  }
  return undefined;
}
