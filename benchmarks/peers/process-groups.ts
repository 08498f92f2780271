// Servers run detached, so they would outlive a benchmark that is interrupted or loses its terminal.
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { Processes } from './processes.js'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** Where servers keep their data. */
export function benchDirectory(): string {
  return resolve(process.env['BENCH_DIR'] ?? tmpdir())
}

/** Ends every group that the task has made, also after a signal. `interruption` aborts just before a signal ends this process. */
export async function withProcessGroups<T>(
  task: (group: () => Processes, interruption: AbortSignal) => Promise<T>,
): Promise<T> {
  const groups: Processes[] = []
  const group = (): Processes => {
    groups.push(new Processes(benchDirectory()))
    return groups.at(-1)!
  }
  const end = (): void => {
    for (const processes of groups.splice(0)) processes.end()
  }
  const interruption = new AbortController()
  const interrupt = (): void => {
    interruption.abort()
    process.exit(130)
  }
  process.on('exit', end)
  for (const signal of SIGNALS) process.on(signal, interrupt)
  try {
    return await task(group, interruption.signal)
  } finally {
    end()
    process.off('exit', end)
    for (const signal of SIGNALS) process.off(signal, interrupt)
  }
}
