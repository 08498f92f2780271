// A real S3 server on loopback, with fixed keys, no console, no update check and no telemetry.
// Tests use it too, so it imports neither the source nor the build.
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { AwsClient } from 'aws4fetch'

export const MINIO_KEYS = { accessKeyId: 'test-access-key', secretAccessKey: 'test-secret/key+0123' } as const
const REGION = 'test-region-1'
const BUCKET = 'vltava'
const START_TIMEOUT_MS = 90_000

const DIRECTORIES = [
  process.env['S3_TOOLS'],
  join(homedir(), '.cache/vltava-s3/bin'),
  ...(process.env['PATH'] ?? '').split(delimiter),
]
const PROGRAM = DIRECTORIES.flatMap((directory) => (directory ? [join(directory, 'minio')] : [])).find(
  existsSync,
)

/** With REQUIRE_MINIO, as in CI, a missing server fails the tests instead. */
export const SKIP_MINIO: boolean = PROGRAM === undefined && process.env['REQUIRE_MINIO'] === undefined

export interface Minio {
  /** An empty bucket. */
  readonly url: string
  readonly access: {
    readonly endpoint: string
    readonly region: string
    readonly isPathStyle: null
    readonly credentialsFile: string
    readonly usesAwsChain: false
    readonly caFile: null
    readonly timeoutMs: number
  }
  /** Point a node at the bucket. */
  readonly settings: Readonly<Record<string, string>>
  stop(): Promise<void>
}

/** @param ports two free ones */
export async function startMinioOn(ports: readonly number[], parentDirectory = tmpdir()): Promise<Minio> {
  if (PROGRAM === undefined)
    throw new Error('minio is not installed; docs/internals/testing.md says how to get it')
  const home = mkdtempSync(join(parentDirectory, 'vltava-minio-'))
  const [address, consoleAddress] = ports.map((port) => `127.0.0.1:${port}`)
  const endpoint = `http://${address}`
  const args = [
    '--quiet',
    `--address=${address}`,
    `--console-address=${consoleAddress}`,
    `--certs-dir=${home}/certs`,
  ]
  const child = spawn(PROGRAM, ['server', ...args, join(home, 'data')], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: {
      HOME: home,
      MINIO_ROOT_USER: MINIO_KEYS.accessKeyId,
      MINIO_ROOT_PASSWORD: MINIO_KEYS.secretAccessKey,
      MINIO_SITE_REGION: REGION,
      MINIO_BROWSER: 'off',
      MINIO_UPDATE: 'off',
      MINIO_CALLHOME_ENABLE: 'off',
      // Keeps MinIO from reserving gigabytes of buffers.
      MINIO_CI_CD: 'on',
    },
  })
  let output = ''
  const note = (text: unknown): void => {
    output = (output + String(text)).slice(-4_000)
  }
  child.on('error', note).stderr.on('data', note)
  const closed = new Promise((resolve) => child.on('close', resolve))
  const kill = (): void => void child.kill('SIGKILL')
  process.on('exit', kill)
  const stop = async (): Promise<void> => {
    process.off('exit', kill)
    kill()
    await closed
    rmSync(home, { recursive: true, force: true })
  }
  if (!(await createBucket(endpoint, () => child.exitCode === null))) {
    await stop()
    throw new Error(`minio did not start: ${output}`)
  }
  const credentialsFile = join(home, 'credentials')
  writeFileSync(
    credentialsFile,
    `aws_access_key_id=${MINIO_KEYS.accessKeyId}\naws_secret_access_key=${MINIO_KEYS.secretAccessKey}\n`,
  )
  const url = `s3://${BUCKET}`
  return {
    url,
    access: {
      endpoint,
      region: REGION,
      isPathStyle: null,
      credentialsFile,
      usesAwsChain: false,
      caFile: null,
      timeoutMs: 60_000,
    },
    settings: {
      'remote.storage.url': url,
      'remote.storage.s3.endpoint': endpoint,
      'remote.storage.s3.region': REGION,
      'remote.storage.s3.credentials.file': credentialsFile,
    },
    stop,
  }
}

async function createBucket(endpoint: string, isRunning: () => boolean): Promise<boolean> {
  const client = new AwsClient({ ...MINIO_KEYS, service: 's3', region: REGION, retries: 0 })
  const signal = AbortSignal.timeout(START_TIMEOUT_MS)
  while (!signal.aborted && isRunning()) {
    const response = await client.fetch(`${endpoint}/${BUCKET}`, { method: 'PUT', signal }).catch(() => null)
    await response?.body?.cancel()
    if (response?.ok === true) return true
    await pause(50)
  }
  return false
}
