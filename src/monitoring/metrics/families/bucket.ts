// Builds the metrics of the backup. A broker without a bucket has none of them.

import type { UploadStatus } from '../../../bucket/backup/index.ts';
import { counter, type Family, gauge, type Point } from '../family.ts';
import { MS } from './reading.ts';

export function bucketMetrics(status: UploadStatus | undefined): Family[] {
  if (status === undefined) return [];
  const { state, epoch, counts } = status;
  // A slave only reads from the bucket, and a master knows its size only after its first upload.
  const ofMaster = (value: number): Point[] => [[{}, state === 'standby' ? undefined : value]];
  const requests = { get: counts.gets, put: counts.puts, list: counts.lists, delete: counts.deletes };
  return [
    gauge('gantry_bucket_state', 'The state of the backup', [[{ state }, 1]]),
    gauge('gantry_bucket_behind', 'Confirmed bytes that the bucket lacks', ofMaster(status.behindBytes), 'bytes'),
    gauge('gantry_bucket_lag', 'Age of the oldest change that the bucket lacks', ofMaster(status.behindMs), MS),
    gauge('gantry_bucket_log', 'Bytes of the log in the bucket', [[{}, epoch > 0 ? status.bytes : undefined]], 'bytes'),
    gauge(
      'gantry_bucket_cold',
      "Bytes of the cold tier's index and repacked topics",
      [[{}, status.coldBytes]],
      'bytes',
    ),
    counter(
      'gantry_bucket_requests_total',
      'Requests to the bucket',
      Object.entries(requests).map(([operation, count]) => [{ operation }, count]),
    ),
    counter('gantry_bucket_failed_requests_total', 'Requests to the bucket that failed', [[{}, counts.failures]]),
    counter('gantry_bucket_read_bytes_total', 'Bytes fetched from the bucket', [[{}, counts.bytesRead]]),
    counter('gantry_bucket_written_bytes_total', 'Bytes stored in the bucket', [[{}, counts.bytesWritten]]),
  ];
}
