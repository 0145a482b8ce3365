// Checks that the bucket lets a master read and remove objects. The upload needs neither right, so it would look healthy
// although nothing could be restored with these credentials, and nothing could expire.
//
// In a versioned bucket, each check can leave a delete marker at `no-such-object`.

import type { Uploader } from '../../../../bucket/backup/index.ts';
import { type Bucket, EPOCHS, faultOf } from '../../../../bucket/index.ts';
import { type BaseDependencies, errorText, type Findings, SharedRun } from '../../../../common/index.ts';

export interface RightsCheckDependencies extends BaseDependencies {
  readonly findings: Findings;
  readonly bucket: Bucket;
  readonly uploader: Pick<Uploader, 'writer' | 'status'>;
}

interface Right {
  readonly name: string;
  /** Says what follows from the lack of the right. */
  readonly loss: string;
  use(bucket: Bucket, writer: string): Promise<unknown>;
}

const RIGHTS: readonly Right[] = [
  {
    name: 'get',
    loss: 'these credentials cannot restore the backup, and old files cannot be deleted from the local disk',
    use: (bucket, writer) => bucket.get(EPOCHS + writer),
  },
  {
    name: 'delete',
    loss: 'expired data is never deleted from the bucket',
    // S3 checks the right whether or not the object exists, so no PUT is needed.
    use: (bucket) => bucket.delete('no-such-object'),
  },
];

const FINDING = 'backup-failing';
/**
 * A right that was granted is checked again after this time. A missing one is checked again after half as long as it has
 * been missing, but at least this often. In a versioned bucket, each DELETE that succeeds leaves a delete marker.
 */
const AGAIN_MS = 600_000;

export class RightsCheck {
  readonly #deps: RightsCheckDependencies;
  /** When each right is checked next, and since when it has been missing, by its name. */
  readonly #due = new Map<string, { atMs: number; missingSinceMs?: number }>();
  readonly #checking = new SharedRun();

  constructor(deps: RightsCheckDependencies) {
    this.#deps = deps;
  }

  /** Checks the rights if that is due. It never rejects. */
  check(): Promise<void> {
    return this.#checking.run(() => this.#check());
  }

  async #check(): Promise<void> {
    const { bucket, clock, findings, uploader } = this.#deps;
    const { writer } = uploader;
    if (writer === undefined || uploader.status.state !== 'uploading') {
      // A slave has no backup to warn of, and an upload that fails has a finding of its own.
      for (const { name } of RIGHTS) findings.withdraw(FINDING, name);
      for (const [name, { missingSinceMs }] of this.#due) if (missingSinceMs !== undefined) this.#due.delete(name);
      return;
    }
    for (const { name, loss, use } of RIGHTS) {
      const nowMs = clock.monotonic();
      const { atMs = nowMs, missingSinceMs = nowMs } = this.#due.get(name) ?? {};
      if (nowMs < atMs) continue;
      try {
        await use(bucket, writer);
        this.#due.set(name, { atMs: nowMs + AGAIN_MS });
        findings.clear(FINDING, name);
      } catch (error) {
        if (uploader.writer !== writer) return;
        if (faultOf(error) !== 'refusing') continue;
        this.#due.set(name, { atMs: nowMs + Math.min(AGAIN_MS, (nowMs - missingSinceMs) / 2), missingSinceMs });
        findings.raise({
          id: FINDING,
          subject: name,
          severity: 'warning',
          text: `The bucket does not let this broker ${name} objects, so ${loss}: ${errorText(error)}.`,
          advice: `Grant the broker's credentials the permission to ${name} objects under ${bucket.url}.`,
        });
      }
    }
  }
}
