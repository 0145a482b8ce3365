// Settings of the broker: the bucket to which a master uploads its log and tables.

import type { SettingValue } from './setting.ts';

export const BUCKET = {
  // Backup to a bucket.
  gantryBucket: {
    type: 'text',
    public: true,
    default: '',
    text: "Where a master keeps a running backup of its store: s3://NAME/PREFIX or file:///DIRECTORY. Give all brokers of a group the same value, and each group its own. The backup holds the users' passwords, in clear text unless gantryBucketSecretsKeyFile is set.",
  },
  gantryBucketEndpoint: {
    type: 'text',
    public: true,
    default: '',
    text: "Address of a server that speaks S3's protocol, such as https://minio.example.com:9000. Without it, AWS's environment variables decide, and then the region.",
  },
  gantryBucketRegion: {
    type: 'text',
    public: true,
    default: '',
    text: "Region of an S3 bucket. Without it, AWS's environment variables decide.",
  },
  gantryBucketAddressing: {
    type: ['auto', 'path', 'host'],
    default: 'auto',
    text: 'Whether the name of an S3 bucket stands in the path of a request, or before the host name. With auto the endpoint decides.',
  },
  gantryBucketCredentialsFile: {
    type: 'text',
    public: true,
    default: '',
    text: 'File with the credentials for S3. It is read again when they expire. Without it, they come from gantryBucketInstanceRole, AWS_ACCESS_KEY_ID, ~/.aws or the role of the pod.',
  },
  gantryBucketInstanceRole: {
    type: ['none', 'aws', 'alibaba', 'tencent', 'huawei'],
    default: 'none',
    text: "Takes the credentials for S3 from the role of this virtual machine, by asking that cloud's metadata service. With none, no metadata service is asked.",
  },
  gantryBucketCredentialsEndpoint: {
    type: 'text',
    public: true,
    default: '',
    text: 'Replaces the usual address of the metadata service, or of the token service that gives a pod its role, such as https://sts-vpc.cn-hangzhou.aliyuncs.com.',
  },
  gantryBucketEncryption: {
    type: 'text',
    public: true,
    default: '',
    text: "Asks the S3 server to encrypt each new object in this way, such as AES256 or aws:kms. Without it, the bucket's own default applies.",
  },
  gantryBucketEncryptionKeyId: {
    type: 'text',
    public: true,
    default: '',
    text: "The id or ARN of the KMS key for gantryBucketEncryption. Without it, the provider's default key is used.",
  },
  gantryBucketSecretsKeyFile: {
    type: 'text',
    public: true,
    default: '',
    text: "File with a key that encrypts the users' passwords before they are uploaded, as made by: openssl rand -base64 32. A restore needs it, so keep a copy away from this machine. Further lines are earlier keys, which only decrypt.",
  },
  gantryBucketMaxLagMillis: {
    type: 'long',
    default: 10_000,
    unit: 'ms',
    min: 100,
    max: 3_600_000,
    live: true,
    text: 'How far the backup may be behind the broker, and so how much a lost disk costs. A lower value makes more requests: while anything changes, 10,000 means up to 18 PUTs a minute, and 1,000 ten times as many.',
  },
  gantryBucketTakeOver: {
    type: 'long',
    default: 0,
    min: 0,
    live: true,
    text: 'A master normally refuses to write to gantryBucket if the backup there has messages that its store lacks, as after a restore to an earlier time, or if its own backup has vanished from there. This setting overrides that refusal. Its value is the epoch that the refusal names, so it applies only once.',
  },
} as const;

/**
 * Returns a value for display. The address of a bucket must hold no credentials, but somebody may have put them there,
 * so they are hidden.
 */
export function shownValue(key: string, value: SettingValue): SettingValue {
  if (typeof value !== 'string') return value;
  const isAddress = /^gantryBucket(\w*Endpoint)?$/.test(key) && !value.startsWith('file:');
  return isAddress ? value.replace(/^(\w+:\/\/)?.*@/s, '$1(hidden)@').replace(/\?.*/s, '?(hidden)') : value;
}
