// Measures the servers from outside. Each meter starts, and returns a function that stops it and gives the sum over the servers.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Processes } from '../peers/processes.js'
import type { Counts } from './counters.js'

export type StopMeter = () => Promise<Counts>

export async function meterProbes(
  { directory, pids }: Processes,
  kind: 'events' | 'allocations',
): Promise<StopMeter> {
  const sockets = pids.map((pid) => connect(join(directory, `probe-${pid}.sock`)))
  for (const socket of sockets) socket.write(kind)
  await Promise.all(sockets.map((socket) => once(socket, 'readable')))
  return async () => {
    const responses = await Promise.all(sockets.map((socket) => text(socket.end())))
    return sumCounts(responses.map((response) => JSON.parse(response) as Counts))
  }
}

/** Gives no count without Linux's `perf`, or without the permission to trace. */
export async function meterSystemCalls({ pids }: Processes): Promise<StopMeter> {
  const args = ['stat', '-x,', '-e', 'raw_syscalls:sys_enter', '-p', pids.join(), 'sh', '-c', 'echo; cat']
  const perf = spawn('perf', args).on('error', () => {})
  perf.stdin.on('error', () => {})
  const report = text(perf.stderr)
  // perf counts while its command runs, which is from this line of output until its input ends.
  await new Promise((resolve) => perf.stdout.once('data', resolve).once('close', resolve))
  return async (): Promise<Counts> => {
    perf.stdin.end()
    const count = /^(\d+),/m.exec(await report)?.[1]
    return count === undefined ? {} : { systemCalls: Number(count) }
  }
}

export function sumCounts(parts: readonly Counts[]): Counts {
  const sum: Counts = {}
  for (const [name, count] of parts.flatMap((part) => Object.entries(part)))
    sum[name] = (sum[name] ?? 0) + count
  return sum
}
