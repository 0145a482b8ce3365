// Says which Gantry this is. `npm run release` sets the version, here and in package.json.

export interface Build {
  readonly version: string;
  /** The short id of the commit, with `-dirty` if files were changed. It is `unknown` without git, or if not bundled. */
  readonly commit: string;
  /** Counts the releases that have added to what a store may hold. Gantry opens the stores of all earlier formats. */
  readonly storeFormat: number;
  /** Rises with each release, so that a peer can tell whether this one is too old for it (src/remoting/peer-protocol.ts). */
  readonly protocol: number;
}

/** scripts/bundle.ts replaces this name with a text. */
declare const GANTRY_COMMIT: string | undefined;

export const BUILD: Build = {
  version: '0.12.0',
  commit: typeof GANTRY_COMMIT === 'string' ? GANTRY_COMMIT : 'unknown',
  storeFormat: 13,
  protocol: 13,
};

/** Returns what is shown after the version. */
export function buildText({ commit, storeFormat }: Build): string {
  return `commit ${commit}, store format ${storeFormat}`;
}
