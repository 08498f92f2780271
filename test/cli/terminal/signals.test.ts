import { describe, expect, it } from 'vitest'
import { listenForSignals } from '../../../src/cli/terminal/terminal.ts'

/** Signals that arrive by hand, on a clock that is set by hand. */
function signals(options: { readonly hasTerminal: boolean; readonly stopInOrder?: boolean }) {
  const listeners = new Map<string, () => void>()
  const controller = new AbortController()
  const seen = { nowMs: 0, exits: 0, ignored: [] as string[] }
  const stopInOrder = listenForSignals(controller, {
    listen: (signal, listener) => void listeners.set(signal, listener),
    exitNow: () => void seen.exits++,
    nowMs: () => seen.nowMs,
    hasTerminal: options.hasTerminal,
  })
  if (options.stopInOrder === true) stopInOrder((signal) => void seen.ignored.push(signal))
  const send = (signal: string, afterMs = 0): void => {
    seen.nowMs += afterMs
    listeners.get(signal)!()
  }
  return { send, seen, controller }
}

describe('signals', () => {
  it.each(['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGUSR2'])('%s -> the command is asked to stop', (signal) => {
    const { send, seen, controller } = signals({ hasTerminal: false })
    send(signal)
    expect(controller.signal.aborted).toBe(true)
    expect(seen.exits).toBe(0)
  })

  it('SIGHUP: with a terminal -> a stop; without one (nohup, a service) -> no effect, and the command is told', () => {
    const attached = signals({ hasTerminal: true, stopInOrder: true })
    attached.send('SIGHUP')
    expect(attached.controller.signal.aborted).toBe(true)
    const alone = signals({ hasTerminal: false, stopInOrder: true })
    alone.send('SIGHUP')
    expect(alone.controller.signal.aborted).toBe(false)
    expect(alone.seen.ignored).toEqual(['SIGHUP'])
  })

  it('a terminal that closes sends SIGHUP twice, systemd sends it after SIGTERM -> never an end at once', () => {
    for (const first of ['SIGHUP', 'SIGTERM']) {
      const { send, seen } = signals({ hasTerminal: true })
      send(first)
      send('SIGHUP')
      send('SIGHUP', 5_000)
      expect(seen.exits).toBe(0)
    }
  })

  it('a second Ctrl-C -> ends a command at once, but not where npm only passes the first one on', () => {
    const { send, seen } = signals({ hasTerminal: true })
    send('SIGINT')
    send('SIGINT', 20)
    expect(seen.exits).toBe(0)
    send('SIGINT', 1_000)
    expect(seen.exits).toBe(1)
  })

  it('a command that runs nodes -> any number of signals is one stop in order', () => {
    const { send, seen } = signals({ hasTerminal: true, stopInOrder: true })
    for (const signal of ['SIGTERM', 'SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT']) send(signal, 2_000)
    expect(seen.exits).toBe(0)
    expect(seen.ignored).toEqual(['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT'])
  })
})
