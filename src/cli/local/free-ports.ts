// Ports for servers that start later, or restart. They are below the ephemeral ports of Linux, macOS and Windows, which the kernel
// may give to any socket in the meantime.
import { createSocket } from 'node:dgram'
import { type EventEmitter, once } from 'node:events'
import { createServer } from 'node:net'
import { VltavaError } from '../../model/errors.ts'
import { wouldShadowListener } from './port-probe.ts'

const FIRST_PORT = 10_100
const PORT_COUNT = 8_900
/** Spreads processes over the range, so that a client of a finished cluster is unlikely to reach a new one. */
const PORTS_PER_PROCESS = 53

/** Returns free loopback ports. Until this process exits, no other call gets them, in any process. */
export async function freePorts(amount: number): Promise<readonly number[]> {
  const ports: number[] = []
  for (let i = 0; i < PORT_COUNT && ports.length < amount; i++) {
    const port = FIRST_PORT + ((process.pid * PORTS_PER_PROCESS + i) % PORT_COUNT)
    if (await reservePort(port)) ports.push(port)
  }
  if (ports.length === amount) return ports
  throw new VltavaError(
    'CONNECTION_FAILED',
    `Fewer than ${amount} ports from ${FIRST_PORT} to ${FIRST_PORT + PORT_COUNT - 1} are free on 127.0.0.1. Stop some of the programs that listen there.`,
  )
}

/** The UDP port of the same number is the lock: it does not block a TCP server, and the kernel releases it at exit. */
export async function reservePort(port: number): Promise<boolean> {
  const lock = createSocket('udp4').unref()
  const probe = createServer((socket) => socket.destroy())
  const isFree =
    (await isBound(lock.bind(port, '127.0.0.1'))) &&
    !(await wouldShadowListener(port)) &&
    (await isBound(probe.listen(port, '127.0.0.1')))
  await once(isFree ? probe.close() : lock.close(), 'close')
  return isFree
}

async function isBound(socket: EventEmitter): Promise<boolean> {
  try {
    await once(socket, 'listening')
    return true
  } catch (error) {
    // Windows reports EACCES for its excluded port ranges.
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EADDRINUSE' || code === 'EACCES') return false
    throw error
  }
}
