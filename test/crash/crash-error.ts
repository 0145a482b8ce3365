/** A fault of what is tested, or of its surroundings; the run is over. */
export class CrashError extends Error {
  override name = 'CrashError';
}
