import type { Socket } from 'node:net'
import { Writable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { type CorkMode, WsFrameWriter } from '../../../src/net/node/ws-frame-writer.ts'

/** @param calls gets the number of frames in each system call. */
function writerOf(gathering: CorkMode, calls: number[]): WsFrameWriter {
  const socket = new Writable({
    writev(chunks, done) {
      calls.push(chunks.length)
      done()
    },
  })
  return new WsFrameWriter(socket as Socket, false, gathering)
}

describe('ws frame writer', () => {
  it('a node writes in several callbacks of a turn -> one call', async () => {
    const calls: number[] = []
    const writer = writerOf('turn', calls)
    const write = (): void => writer.write([Uint8Array.of(1)])
    await Promise.all([setImmediate().then(write), setImmediate().then(write)])
    await setImmediate()
    expect(calls).toEqual([2])
  })

  it('a client writes while promises hold the event loop -> the frames leave meanwhile, in one call', async () => {
    const calls: number[] = []
    const writer = writerOf('microtask', calls)
    await Promise.resolve()
    writer.write([Uint8Array.of(1)])
    writer.write([Uint8Array.of(2)])
    await Promise.resolve()
    expect(calls).toEqual([2])
  })
})
