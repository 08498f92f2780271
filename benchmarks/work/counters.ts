// Counts what this process does. Each function starts counting, and returns a function that stops it and gives the counts.
import { createHook } from 'node:async_hooks'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { GCProfiler, getHeapStatistics } from 'node:v8'
import type { WebSocket } from 'ws'

export type Counts = Record<string, number>

const MSGPACK_FIXARRAY = 0x90
const MSGPACK_UINT8 = 0xcc
const COUNTED_RESOURCES: Readonly<Record<string, string>> = {
  PROMISE: 'promises',
  Timeout: 'timers',
  Immediate: 'timers',
  FSREQCALLBACK: 'poolTrips',
  FSREQPROMISE: 'poolTrips',
  FILEHANDLECLOSEREQ: 'poolTrips',
}

/** Bytes allocated on V8's heap. The hooks of `countEvents` allocate too, so the two must not run together. */
export function countAllocations(): () => Counts {
  const profiler = new GCProfiler()
  const startBytes = getHeapStatistics().used_heap_size
  profiler.start()
  return () => {
    let heapBytes = getHeapStatistics().used_heap_size - startBytes
    for (const { beforeGC, afterGC } of profiler.stop().statistics)
      heapBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
    return { heapBytes }
  }
}

/** Promises, timers, thread-pool trips, and the messages that the checkout's copy of `ws` receives. */
export function countEvents(checkout: string): () => Counts {
  const counts: Counts = { messages: 0, poolTrips: 0, promises: 0, timers: 0 }
  const add = (name: string | undefined): void => {
    if (name !== undefined) counts[name] = (counts[name] ?? 0) + 1
  }
  const hook = createHook({ init: (_id, type) => add(COUNTED_RESOURCES[type]) }).enable()
  const { prototype } = createRequire(join(checkout, 'package.json'))('ws') as typeof WebSocket
  const { emit } = prototype
  prototype.emit = function (event: string, ...args: unknown[]): boolean {
    if (event === 'message') {
      add('messages')
      add(apiCounterName(args[0] as Uint8Array))
    }
    return emit.call(this, event, ...args)
  }
  return () => {
    hook.disable()
    prototype.emit = emit
    return counts
  }
}

/** A native frame has a length of four bytes, and then a msgpack array that begins with the kind and the API key. */
function apiCounterName(message: Uint8Array): string | undefined {
  if ((message[4]! & 0xf0) !== MSGPACK_FIXARRAY) return undefined
  return `api:${message[6] === MSGPACK_UINT8 ? message[7] : message[6]}`
}
