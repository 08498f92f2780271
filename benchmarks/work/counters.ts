// Counts what this process does. Each function starts counting, and returns a function that stops it and gives the counts.
import { createHook } from 'node:async_hooks'
import { Socket } from 'node:net'
import { GCProfiler, getHeapStatistics } from 'node:v8'

export type Counts = Record<string, number>

const FINAL_BINARY_FRAME = 0x82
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

/** Promises, timers, thread-pool trips, and the WebSocket messages sent. */
export function countEvents(): () => Counts {
  const counts: Counts = { messages: 0, poolTrips: 0, promises: 0, timers: 0 }
  const add = (name: string | undefined): void => {
    if (name !== undefined) counts[name] = (counts[name] ?? 0) + 1
  }
  const hook = createHook({ init: (_id, type) => add(COUNTED_RESOURCES[type]) }).enable()
  const { prototype } = Socket
  const write = Reflect.get(prototype, 'write')
  // Both Vltava and ws begin a new write for each frame.
  prototype.write = function (chunk: Uint8Array | string, ...args: unknown[]): boolean {
    if (typeof chunk !== 'string' && chunk[0] === FINAL_BINARY_FRAME) {
      add('messages')
      add(apiCounterName(framePayload(chunk)))
    }
    return Reflect.apply(write, this, [chunk, ...args])
  }
  return () => {
    hook.disable()
    prototype.write = write
    return counts
  }
}

/** On loopback the masking key is zero, so the payload is readable. */
function framePayload(frame: Uint8Array): Uint8Array {
  const length = frame[1]! & 0x7f
  const lengthBytes = length < 126 ? 0 : length === 126 ? 2 : 8
  return frame.subarray(2 + lengthBytes + (frame[1]! >= 0x80 ? 4 : 0))
}

/** A native frame has a length of four bytes, and then a msgpack array that begins with the kind and the API key. */
function apiCounterName(message: Uint8Array): string | undefined {
  if ((message[4]! & 0xf0) !== MSGPACK_FIXARRAY) return undefined
  return `api:${message[6] === MSGPACK_UINT8 ? message[7] : message[6]}`
}
