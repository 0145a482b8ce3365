// What a release checks and changes in the files of the repository.

/** The files that name the version, besides package.json and its lock file, which npm changes. */
export const VERSION_PLACES: Readonly<Record<string, RegExp>> = {
  'src/common/version.ts': /(?<=^ {2}version: ')[^']+/gm,
  'charts/gantry/Chart.yaml': /(?<=^(?:version|appVersion): )\S+/gm,
};

const UNRELEASED = /^## Unreleased\n([\s\S]*?)(?=^## |(?![\s\S]))/m;

/** Returns whether the first two sections of a release are "Security" and "You must act", and neither is empty. */
export function beginsWithUpgradeNotes(release: string): boolean {
  const [, first = '', second = ''] = release.split(/^### /m);
  return /^Security\n+\S/.test(first) && /^You must act\n+\S/.test(second);
}

/** Returns the changelog in which the unreleased changes belong to `version`. @throws if it is not ready for that. */
export function releasedChangelog(changelog: string, version: string, date: string): string {
  if (!/^\d+\.\d+\.\d+$/.test(version)) throw new Error(`${version} is not a version like 1.2.3`);
  // A release has either a section, or a row in the table of earlier versions.
  const last = /^(?:##|\|) (\d+\.\d+\.\d+)/m.exec(changelog)?.[1];
  if (last !== undefined && version.localeCompare(last, 'en', { numeric: true }) <= 0) {
    throw new Error(`${last} is released already; name a later version: npm run release -- VERSION`);
  }
  const changes = UNRELEASED.exec(changelog)?.[1] ?? '';
  if (!/^- /m.test(changes)) throw new Error('CHANGELOG.md lists no change under "## Unreleased"');
  if (!beginsWithUpgradeNotes(changes)) {
    throw new Error(
      '"## Unreleased" in CHANGELOG.md must begin with "### Security" and "### You must act"; if there is nothing, say that',
    );
  }
  return changelog.replace(/^## Unreleased$/m, `$&\n\n## ${version} (${date})`);
}

const wordsIn = (text: string): number => text.match(/\S+/g)?.length ?? 0;

/** Returns a line for each page whose number of words differs, with the page that has grown most first. */
export function wordChanges(before: ReadonlyMap<string, string>, after: ReadonlyMap<string, string>): string[] {
  return [...new Set([...before.keys(), ...after.keys()])]
    .map((page) => {
      const words = wordsIn(after.get(page) ?? '');
      return { page, words, change: words - wordsIn(before.get(page) ?? '') };
    })
    .filter(({ change }) => change !== 0)
    .sort((one, other) => other.change - one.change)
    .map(({ page, words, change }) => `${change > 0 ? '+' : ''}${change} ${page} (now ${words})`);
}
