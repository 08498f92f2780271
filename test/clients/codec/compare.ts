// Compares the codec with those of other clients, on seeded messages of every version that both have.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { type Field, isInVersion, NO_UUID } from '../../../src/formats/kafka-wire/codec/schema.ts'
import { packageFile } from '../../../src/server/package-files.ts'
import {
  ALL_VERSIONS,
  type ApiVersion,
  bodyOf,
  leavesOf,
  type Message,
  samplesOf,
  translated,
} from '../../formats/kafka-wire/codec/samples.ts'
import { javaCommand, nodePackages, pythonPackages } from '../installs.ts'

interface Comparison {
  readonly compared: number
  /** Messages such as `FetchRequest v12`. */
  readonly different: readonly string[]
}

/** Prints a line for each client. @returns whether all installed ones agree with the codec */
export async function compareCodecs(): Promise<boolean> {
  const encoder = (extension: string): string => packageFile(`test/clients/codec/encode.${extension}`)
  return [
    await agrees('Java', javaCommand(), (java) => compareWithEncoder([...java, encoder('java')])),
    await agrees('kafka-python', pythonPackages(), (path) =>
      compareWithEncoder(['env', `PYTHONPATH=${path}`, 'python3', encoder('py')]),
    ),
    await agrees('@platformatic/kafka', nodePackages(), (path) =>
      compareWithPlatformatic(join(path, 'node_modules/@platformatic/kafka')),
    ),
  ].every(Boolean)
}

async function agrees<T>(
  client: string,
  installing: Promise<T>,
  compare: (installed: T) => Comparison | Promise<Comparison>,
): Promise<boolean> {
  const installed = await installing.catch((error: Error) => {
    console.log(`skipped codec of ${client}: ${error.message}`)
    return null
  })
  if (installed === null) return true
  const { compared, different } = await compare(installed)
  const isSame = compared > 0 && different.length === 0
  console.log(
    [`${isSame ? 'ok     ' : 'FAILED '} codec of ${client}: ${compared} messages`, ...different].join(', '),
  )
  return isSame
}

/** Takes the command that runs encode.java or encode.py. */
function compareWithEncoder([program, ...args]: readonly string[]): Comparison {
  const samples = ALL_VERSIONS.flatMap((row) =>
    (['request', 'response'] as const).flatMap((direction) =>
      samplesOf(row, direction, 'all', 10).map((message) => ({
        name: row.api.name + (direction === 'request' ? 'Request' : 'Response'),
        version: row.version,
        message: translated(row.api[direction], message, (_, value) =>
          value instanceof Uint8Array ? Buffer.from(value).toString('base64') : value,
        ),
        ours: bodyOf(row, direction, message).toString('hex'),
      })),
    ),
  )
  const input = samples
    .map(({ name, version, message }) => JSON.stringify({ name, version, message }))
    .join('\n')
  const lines = execFileSync(program!, args, {
    input,
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
    timeout: 150_000,
  }).split('\n')
  const known = samples
    .map((sample, i) => ({ ...sample, theirs: lines[i] }))
    .filter(({ theirs }) => theirs !== '-')
  const different = known
    .filter(({ ours, theirs }) => ours !== theirs)
    .map(({ name, version }) => `${name} v${version}`)
  return { compared: known.length, different: [...new Set(different)] }
}

interface PlatformaticApi {
  createRequest(...args: unknown[]): { readonly buffer: Buffer }
  parseResponse(correlationId: number, key: number, version: number, reader: unknown): unknown
}

function platformaticLeaf({ kind }: Field, value: unknown): unknown {
  if (kind === 'int64') return BigInt(value as number)
  if (kind !== 'uuid') return value instanceof Uint8Array ? Buffer.from(value) : value
  return Buffer.from(value as string, 'base64url')
    .toString('hex')
    .replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

/** Version 1.35 codes these otherwise than Kafka's own classes. */
const PLATFORMATIC_FAULTS: readonly string[] = [
  'Fetch v12',
  'Metadata v9',
  'Metadata v10',
  'Metadata v11',
  'OffsetForLeaderEpoch v4',
  'DescribeConfigs v2',
  'AlterPartitionReassignments v1',
  'ConsumerGroupDescribe v0',
  'DescribeClientQuotas v0',
  'AlterUserScramCredentials v0',
  'ListTransactions v2',
]
/** It has no arguments for these fields. */
const PLATFORMATIC_CONSTANTS: Readonly<Record<string, Message>> = {
  Fetch: { replicaId: -1, logStartOffset: -1 },
  Metadata: { topicId: NO_UUID },
}
const PLATFORMATIC_NAMES: Readonly<Record<string, string>> = {
  topic: 'name',
  topicId: 'topic',
  entity: 'entities',
  patternTypeFilter: 'resourcePatternType',
  v3AndBelowTransactionalId: 'transactionalId',
  v3AndBelowProducerId: 'producerId',
  v3AndBelowProducerEpoch: 'producerEpoch',
  v3AndBelowTopics: 'topics',
}

/** A request that the library can express, and its arguments for it. */
function platformaticCall(row: ApiVersion): { readonly request: Message; readonly args: readonly unknown[] } {
  const { api } = row
  const sample = samplesOf(row, 'request', 'plain', 1)[0]
  const request = translated(
    api.request,
    sample,
    ({ name }, value) => PLATFORMATIC_CONSTANTS[api.name]?.[name] ?? value,
  ) as Message
  if (api.name === 'ListGroups') request['statesFilter'] = ['Stable']
  // It builds batches itself.
  if (api.name === 'Produce')
    return {
      request: { ...request, topicData: [] },
      args: [request['acks'], request['timeoutMs'], [], request],
    }
  const named = translated(api.request, request, platformaticLeaf, (name) => [
    name,
    PLATFORMATIC_NAMES[name] ?? name.replace(/Filter$/, ''),
  ]) as Message
  if (api.name === 'Metadata') named['topics'] = (named['topics'] as Message[]).map(({ name }) => name)
  if (api.name === 'DescribeAcls') return { request, args: [named] }
  if (api.name === 'AddPartitionsToTxn') return { request, args: [[named]] }
  // All versions take the fields of the newest one.
  return {
    request,
    args: api.request.plain
      .filter((field) => isInVersion(field, api.maxVersion))
      .map(({ name }) => named[name]),
  }
}

/**
 * The library encodes requests and decodes responses.
 * @param directory of the package
 */
async function compareWithPlatformatic(directory: string): Promise<Comparison> {
  const library = await import(pathToFileURL(join(directory, 'dist/index.js')).href)
  const different: string[] = []
  let compared = 0
  for (const row of ALL_VERSIONS) {
    const { api, version, title } = row
    const theirs: PlatformaticApi | undefined =
      library[`${api.name[0]!.toLowerCase()}${api.name.slice(1)}V${version}`]
    if (theirs === undefined || PLATFORMATIC_FAULTS.includes(title)) continue
    compared += 2
    const { request, args } = platformaticCall(row)
    if (!theirs.createRequest(...args).buffer.equals(bodyOf(row, 'request', request)))
      different.push(`${api.name}Request v${version}`)
    // It throws the error of a record.
    const response = translated(api.response, samplesOf(row, 'response', 'plain', 1)[0], ({ name }, value) =>
      name === 'batchIndexErrorMessage' ? null : value,
    ) as Message
    const found = leavesOf(
      theirs.parseResponse(1, api.key, version, library.Reader.from(bodyOf(row, 'response', response))),
    )
    if (leavesOf(translated(api.response, response, platformaticLeaf)).some((leaf) => !found.includes(leaf)))
      different.push(`${api.name}Response v${version}`)
  }
  return { compared, different }
}
