import type { Tls } from '../../remoting/index.ts';
import { gauge, type MetricSource } from './family.ts';

/** Adds the expiry of a server's certificates to its metrics, if its settings name any. */
export function withCertificates(source: MetricSource, tls: Tls): MetricSource {
  return {
    ...source,
    async collect() {
      const families = await source.collect();
      const files = tls.expiries().map(({ atMs, path }) => [{ file: path }, atMs / 1000] as const);
      if (files.length === 0) return families;
      return [
        ...families,
        gauge('gantry_certificate_expiry_timestamp_seconds', 'When a file of TLS certificates expires', files),
      ];
    },
  };
}
