// The node settings that say where the object store is and how to reach it; part of the table in node-settings.ts. No setting holds an
// access key, so none can appear in a config listing.

const OPTIONAL_TEXT = { type: 'text', fallback: null, clusterWide: false } as const

export const REMOTE_STORAGE_SETTINGS = {
  'remote.storage.url': {
    ...OPTIONAL_TEXT,
    form: 'store-url',
    doc: 'The object store for tiered topics and backups: s3://bucket, s3://bucket/prefix or file:///directory. Every broker must see the same store.',
  },
  'remote.storage.s3.endpoint': {
    ...OPTIONAL_TEXT,
    form: 'endpoint',
    doc: 'The address of an S3-compatible server, such as https://minio.example.com:9000. Without it, brokers use Amazon S3.',
  },
  'remote.storage.s3.region': {
    ...OPTIONAL_TEXT,
    pattern: { regex: /^[\w-]{1,64}$/, meaning: 'a region such as eu-central-1' },
    doc: 'The region of the bucket. The default is AWS_REGION, else AWS_DEFAULT_REGION, else us-east-1.',
  },
  'remote.storage.s3.path.style': {
    ...OPTIONAL_TEXT,
    form: 'name',
    synonyms: { on: 'true', off: 'false' },
    pattern: { regex: /^(true|false)$/, meaning: 'true or false' },
    doc: 'Whether requests name the bucket in the path instead of the host name. The default is true with an endpoint, or if the name of the bucket has a dot.',
  },
  'remote.storage.s3.credentials.file': {
    ...OPTIONAL_TEXT,
    doc: 'A file with the lines aws_access_key_id=... and aws_secret_access_key=..., and optionally aws_session_token=... Changes apply without a restart. Without it, brokers read the environment variables of those names in upper case.',
  },
  'remote.storage.s3.credentials.provider': {
    type: 'text',
    fallback: 'static',
    form: 'name',
    pattern: { regex: /^(static|aws-chain)$/, meaning: 'static or aws-chain' },
    doc: "static takes the keys from the credentials file or the environment. aws-chain uses AWS's credential chain, which includes IAM roles, and needs the package @aws-sdk/credential-provider-node.",
    clusterWide: false,
  },
  'remote.storage.s3.ca.location': {
    ...OPTIONAL_TEXT,
    doc: "A PEM file with the CAs that sign the endpoint's certificate. Without it, brokers trust the CAs of Node.js.",
  },
  'remote.storage.s3.sse': {
    ...OPTIONAL_TEXT,
    pattern: { regex: /^(AES256|aws:kms|aws:kms:dsse)$/, meaning: 'AES256, aws:kms or aws:kms:dsse' },
    doc: "The server-side encryption of new objects: AES256 (SSE-S3), aws:kms (SSE-KMS) or aws:kms:dsse. The default is aws:kms if a key id is set, and else the bucket's default.",
  },
  'remote.storage.s3.sse.kms.key.id': {
    ...OPTIONAL_TEXT,
    pattern: { regex: /^[!-~]{1,2048}$/, meaning: 'the id, ARN or alias of a KMS key' },
    doc: "The KMS key that encrypts new objects. Without it, aws:kms uses the store's own key.",
  },
  'remote.storage.timeout.ms': {
    type: 'integer',
    unit: 'ms',
    fallback: 15_000,
    min: 100,
    max: 600_000,
    isLive: false,
    clusterWide: false,
    usedAs: null,
    doc: 'A request to the object store fails if it makes no progress for this long. An S3 request is attempted three times.',
  },
} as const

/** How a node reaches any store, also the source of a restore. */
export interface StoreAccess {
  readonly endpoint: string | null
  readonly region: string | null
  readonly isPathStyle: boolean | null
  readonly credentialsFile: string | null
  readonly usesAwsChain: boolean
  readonly caFile: string | null
  readonly timeoutMs: number
  /** Absent for the bucket's default. */
  readonly encryption?: { readonly algorithm: string; readonly kmsKeyId: string | null } | undefined
}

export interface StoreSettings {
  /** null if the broker has no store. */
  readonly url: string | null
  readonly access: StoreAccess
}

export function storeSettings(
  read: (name: keyof typeof REMOTE_STORAGE_SETTINGS) => string | number | null,
): StoreSettings {
  const text = (name: keyof typeof REMOTE_STORAGE_SETTINGS): string | null => read(name)?.toString() ?? null
  const pathStyle = text('remote.storage.s3.path.style')
  const kmsKeyId = text('remote.storage.s3.sse.kms.key.id')
  const algorithm = text('remote.storage.s3.sse') ?? (kmsKeyId === null ? null : 'aws:kms')
  return {
    url: text('remote.storage.url'),
    access: {
      endpoint: text('remote.storage.s3.endpoint'),
      region: text('remote.storage.s3.region'),
      isPathStyle: pathStyle === null ? null : pathStyle === 'true',
      credentialsFile: text('remote.storage.s3.credentials.file'),
      usesAwsChain: text('remote.storage.s3.credentials.provider') === 'aws-chain',
      caFile: text('remote.storage.s3.ca.location'),
      timeoutMs: Number(read('remote.storage.timeout.ms')),
      encryption: algorithm === null ? undefined : { algorithm, kmsKeyId },
    },
  }
}
