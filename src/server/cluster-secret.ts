// Reads the cluster secret, the shared key with which the nodes authenticate to each other, from a node's settings or from a file.
import { isUtf8 } from 'node:buffer'
import { join } from 'node:path'
import type { Log } from '../base/log.ts'
import { detectEncoding } from '../base/unicode.ts'
import { CLUSTER_SECRET_MIN_BYTES, SECRET_FILE_MAX_BYTES } from '../model/limits.ts'
import type { NodeConfig } from './config.ts'
import { invalidSettingError } from './config-sources.ts'
import { cannotBeRead, mayExist, readBoundedFileSync } from './security/input-files.ts'

/**
 * Returns null if no secret is configured. A secret file with an encoding problem (UTF-16, quotes) is rejected on a new node; a
 * node that has data only warns, so that it keeps its secret.
 * @throws VltavaError INVALID_CONFIG naming the source and the problem, never the secret.
 */
export function readClusterSecret({ texts, secretSource = '' }: NodeConfig, log: Log): Uint8Array | null {
  const path = texts['cluster.secret.file']
  const text = texts['cluster.secret']
  if (path === null && text === null) return null
  const raw = path === null ? Buffer.from(text ?? '') : readSecretFile(path, secretSource)
  const origin = path === null ? secretSource : `${secretSource}: ${path}`
  const secret = checkedSecret(raw, origin)
  const problem = findEncodingProblem(raw)
  if (problem === null) return secret
  const advice = 'Give all nodes the same file with one line of plain text, such as 32 random bytes in base64'
  const directory = texts['log.dir']
  const isNew = directory !== null && !mayExist(join(directory, 'meta.json'))
  if (isNew && path !== null) throw invalidSettingError(origin, `${problem}. ${advice}`)
  log.warn('cluster-secret-doubtful', {
    source: origin,
    reason: `It ${problem}. ${advice}, when all nodes can stop.`,
  })
  return secret
}

/** Reads a cluster secret file as a node does, for CLI authentication. */
export function loadSecretFile(path: string, source: string): Uint8Array {
  return checkedSecret(readSecretFile(path, source), `${source}: ${path}`)
}

function checkedSecret(raw: Buffer, origin: string): Uint8Array {
  const secret = normalizeSecret(raw)
  if (secret.length >= CLUSTER_SECRET_MIN_BYTES) return secret
  throw invalidSettingError(
    origin,
    `has ${secret.length} bytes; at least ${CLUSTER_SECRET_MIN_BYTES} random bytes are needed`,
  )
}

function readSecretFile(path: string, source: string): Buffer {
  try {
    return readBoundedFileSync(path, SECRET_FILE_MAX_BYTES)
  } catch (cause) {
    throw invalidSettingError(source, `${path} ${cannotBeRead(path, cause)}`, cause)
  }
}

/** Never change this normalization, or nodes of different versions would fail to authenticate each other. */
function normalizeSecret(raw: Buffer): Uint8Array {
  return new TextEncoder().encode(raw.toString('utf8').trim())
}

/** Describes an encoding or quoting problem that could make the secret differ from what the operator intended; null if none. */
function findEncodingProblem(raw: Buffer): string | null {
  if (detectEncoding(raw) !== 'UTF-8')
    return 'is saved as UTF-16, so that it differs from the same text in UTF-8'
  if (!isUtf8(raw))
    return 'has bytes that are no text in UTF-8, so that files which differ can count as the same secret'
  const text = raw.toString('utf8').trim()
  if (text.includes('\r'))
    return 'has carriage returns inside, so that it differs from the same lines without them'
  if (/^(["']).*\1$/s.test(text)) return 'stands in quotes, which are part of the secret'
  return null
}
