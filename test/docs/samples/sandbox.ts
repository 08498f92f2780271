// What the check of a sample works with: a new cluster, to which every address in the sample leads.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import type { Client, CreateClientOptions } from '../../../src/client/node.ts'
import { type CreateReaderOptions, createReader, type Reader } from '../../../src/client/reader.ts'
import { type EmbeddedBroker, type StartBrokerOptions, startBroker } from '../../../src/server/index.ts'
import { SMALL_JOURNAL } from '../../../src/testing/cluster/node-lifecycle.ts'
import { type StartClusterOptions, startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'
import { ENTRIES } from '../entries.ts'
import { type Names, RunningSample } from './running-sample.ts'

export interface SampleOptions {
  /** Another sample of the same page. */
  readonly name?: string
  /** What the sample declares with `declare`, and globals such as `fetch` and `document`. */
  readonly globals?: Names
  /** Stand-ins for imports, by specifier. */
  readonly modules?: Readonly<Record<string, Names>>
  readonly env?: Readonly<Record<string, string>>
  /** Replaces texts, such as the names of files. Each must occur. */
  readonly replace?: Readonly<Record<string, string>>
  /** Code that runs at the end of the sample, and sees its variables. */
  readonly append?: string
}

export interface Sandbox {
  readonly text: string
  readonly cluster: TestCluster
  readonly client: Client
  /** Holds the data directories of the sample's embedded brokers. */
  readonly directory: string
  /** Needs a cluster with `sockets`, as does a sample that calls `createReader`. */
  readonly reader: (options?: Partial<CreateReaderOptions>) => Reader
  /** Starts a sample that keeps running. The test fails if it throws. */
  readonly start: (options?: SampleOptions) => RunningSample
  /** Runs the sample to the end of its top level. */
  readonly run: (options?: SampleOptions) => Promise<RunningSample>
}

export type Check = (sandbox: Sandbox) => Promise<void>

/** The ports of `vltava cluster up`, on this machine or on a host that stands for the reader's own. */
const ADDRESS = /^(wss?:\/\/)?(127\.0\.0\.1|localhost|[\w-]+\.example\.com):710[123]$/

function expectKnownAddresses(bootstrap: string | readonly string[]): void {
  for (const address of String(bootstrap).split(',')) expect(address).toMatch(ADDRESS)
}

function openReader(cluster: TestCluster, options: Partial<CreateReaderOptions> = {}): Reader {
  // Node 20 has no WebSocket.
  vi.stubGlobal('WebSocket', WebSocket)
  try {
    const reader = createReader({ log: null, ...options, bootstrap: cluster.bootstrap })
    onTestFinished(() => reader.close())
    return reader
  } finally {
    vi.unstubAllGlobals()
  }
}

/** The functions of the package that take an address, a port or a directory. */
function redirections(cluster: TestCluster, directory: string): Names {
  return {
    createClient: ({ bootstrap, ...options }: CreateClientOptions): Client => {
      expectKnownAddresses(bootstrap)
      return cluster.client(options)
    },
    createReader: (options: CreateReaderOptions): Reader => {
      expectKnownAddresses(options.bootstrap)
      return openReader(cluster, options)
    },
    startBroker: async (options: StartBrokerOptions): Promise<EmbeddedBroker> => {
      const broker = await startBroker({
        ...options,
        ...(options.kafkaPort === undefined ? {} : { kafkaPort: 0 }),
        port: 0,
        dataDir: join(directory, options.dataDir),
        settings: { ...SMALL_JOURNAL, ...options.settings },
      })
      onTestFinished(() => broker.stop())
      return broker
    },
  }
}

async function loadModule(specifier: string, redirected: Names): Promise<Names> {
  const entry = ENTRIES.get(specifier)
  if (entry === undefined) return await import(specifier)
  const real: Names = await import(pathToFileURL(entry).href)
  return Object.fromEntries(Object.entries(real).map(([name, value]) => [name, redirected[name] ?? value]))
}

function edited(text: string, { replace = {}, append = '' }: SampleOptions): string {
  let result = text
  for (const [before, after] of Object.entries(replace)) {
    expect(result).toContain(before)
    result = result.replaceAll(before, () => after)
  }
  return `${result}\n${append}`
}

/** @param page the programs of the page, by name */
export async function runCheck(
  page: ReadonlyMap<string, string>,
  name: string,
  { check, cluster: options }: { readonly check: Check; readonly cluster?: StartClusterOptions },
): Promise<void> {
  const directory = makeDirectory('sample')
  onTestFinished(() => removeDirectory(directory))
  const cluster = await startCluster({ brokers: 1, ...options })
  onTestFinished(() => cluster.stop())
  const redirected = redirections(cluster, directory)
  const evaluated: RunningSample[] = []
  const evaluate = (given: SampleOptions = {}): RunningSample => {
    const sample = new RunningSample(edited(page.get(given.name ?? name)!, given), {
      load: async (specifier) => given.modules?.[specifier] ?? (await loadModule(specifier, redirected)),
      globals: given.globals ?? {},
      env: given.env ?? {},
    })
    evaluated.push(sample)
    return sample
  }
  const started: RunningSample[] = []
  await check({
    text: page.get(name)!,
    cluster,
    client: cluster.client(),
    directory,
    reader: (given) => openReader(cluster, given),
    start: (given) => {
      const sample = evaluate(given)
      started.push(sample)
      return sample
    },
    run: async (given) => {
      const sample = evaluate(given)
      await sample.ended
      return sample
    },
  })
  for (const sample of started) sample.throwIfFailed()
  const exported = page.get(name)!.match(/(?<=^export (?:async )?function )\w+/gm) ?? []
  const uncalled = exported.filter((one) => !evaluated.some(({ called }) => called.has(one)))
  expect(uncalled, 'the check must `call` each exported function').toEqual([])
}
