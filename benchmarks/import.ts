// What the client adds to the start of a process, beside kafkajs. Both defer some loading, so creating a client is measured too.
import { execFileSync } from 'node:child_process'
import type { BenchmarkOptions } from './benchmark.js'
import { median } from './cluster.js'

const ROUNDS = 21

/** Neither client connects before its first use. */
const CREATE_CLIENT = {
  'vltava/client': "library.createClient({ bootstrap: '127.0.0.1:1' }).producer()",
  vltava: "library.createClient({ bootstrap: '127.0.0.1:1' }).producer()",
  kafkajs: "new library.Kafka({ brokers: ['127.0.0.1:1'], logLevel: 0 }).producer()",
}

interface LoadTimes {
  readonly importMs: number
  readonly withClientMs: number
}

function measureInNewProcess(name: string, createClient: string): LoadTimes {
  // `performance` would load a module that the libraries must pay for themselves.
  const program = `
    const nowMs = () => Number(process.hrtime.bigint()) / 1e6
    const startMs = nowMs()
    const library = await import('${name}')
    const importMs = nowMs() - startMs
    ${createClient}
    const withClientMs = nowMs() - startMs
    process.stdout.write(JSON.stringify({ importMs, withClientMs }), () => process.exit())`
  const options = { cwd: new URL('..', import.meta.url), encoding: 'utf8' } as const
  return JSON.parse(execFileSync(process.execPath, ['--input-type=module', '-e', program], options))
}

export function benchmarkImport({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const libraries = Object.entries(CREATE_CLIENT)
  const rounds = Array.from({ length: small ? 1 : ROUNDS }, () =>
    libraries.map(([name, createClient]) => measureInNewProcess(name, createClient)),
  )
  const results = libraries.map(([name], index) => {
    const importMs = Math.round(median(rounds.map((round) => round[index]!.importMs)))
    const withClientMs = Math.round(median(rounds.map((round) => round[index]!.withClientMs)))
    print(`import: ${name} takes ${importMs} ms, and ${withClientMs} ms with a client and a producer`)
    return { name, importMs, withClientMs }
  })
  return Promise.resolve({ rounds: rounds.length, results })
}
