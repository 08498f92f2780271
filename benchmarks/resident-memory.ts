import { readFileSync } from 'node:fs'

/** The resident set size of a process; NaN except on Linux. */
export function residentMebibytes(pid: number): number {
  if (process.platform !== 'linux') return Number.NaN
  return Number(/VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024
}
