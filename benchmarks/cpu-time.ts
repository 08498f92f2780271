import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'

/** The clock tick rate (USER_HZ) of /proc/<pid>/stat. It is 100 on every Linux platform that Node supports. */
const TICKS_PER_SECOND = 100

/** User and system CPU time of all threads of a process; NaN except on Linux. */
export function processCpuSeconds(pid: number): number {
  return process.platform === 'linux'
    ? parseCpuSeconds(readFileSync(`/proc/${pid}/stat`, 'utf8'))
    : Number.NaN
}

/** The CPU time of a Node process's main thread, which runs its event loop; NaN except on Linux. */
export function loopCpuSeconds(pid: number): number {
  if (process.platform !== 'linux') return Number.NaN
  return parseCpuSeconds(readFileSync(`/proc/${pid}/task/${pid}/stat`, 'utf8'))
}

/** The CPU time of a JVM's JIT compiler threads; 0 for other programs. */
export function jvmCompilerSeconds(pid: number): number {
  if (process.platform !== 'linux') return 0
  let seconds = 0
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      const stat = readFileSync(`/proc/${pid}/task/${thread}/stat`, 'utf8')
      if (/\(C[12] Compiler/.test(stat)) seconds += parseCpuSeconds(stat)
    } catch {
      // The thread exited after the directory was listed.
    }
  }
  return seconds
}

/** @returns a function that returns the processor seconds of these processes since now. */
export function stopwatch(
  pids: readonly number[],
): () => { readonly all: number; readonly compiling: number } {
  const sum = (secondsOf: (pid: number) => number): number =>
    pids.reduce((seconds, pid) => seconds + secondsOf(pid), 0)
  const [all, compiling] = [sum(processCpuSeconds), sum(jvmCompilerSeconds)]
  return () => ({ all: sum(processCpuSeconds) - all, compiling: sum(jvmCompilerSeconds) - compiling })
}

/** A process's CPU usage in percent of one core, measured over `durationMs` after waiting half as long. */
export async function corePercent(pid: number, durationMs: number): Promise<number> {
  await delay(durationMs / 2)
  const before = processCpuSeconds(pid)
  const startMs = performance.now()
  await delay(durationMs)
  return Math.round(((processCpuSeconds(pid) - before) * 1e6) / (performance.now() - startMs)) / 10
}

function parseCpuSeconds(stat: string): number {
  // The command name may contain spaces, so parse from the last closing parenthesis.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
}
