import { getEventListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import { SharedAbortListeners } from '../../../src/client/common/abort.ts'

describe('SharedAbortListeners', () => {
  it('many callbacks on one signal -> one listener; all are called, and none that was taken back', () => {
    const watch = new SharedAbortListeners()
    const controller = new AbortController()
    const called: number[] = []
    const takeBack = Array.from({ length: 20 }, (_, i) => watch.add(controller.signal, () => called.push(i)))
    expect(getEventListeners(controller.signal, 'abort')).toHaveLength(1)
    for (const take of takeBack.slice(2)) take()
    controller.abort()
    expect([called, getEventListeners(controller.signal, 'abort')]).toEqual([[0, 1], []])
    takeBack[0]!()
  })

  it('every callback taken back -> no listener is left; a later one gets a new one', () => {
    const watch = new SharedAbortListeners()
    const controller = new AbortController()
    watch.add(controller.signal, () => {})()
    expect(getEventListeners(controller.signal, 'abort')).toEqual([])
    let isCalled = false
    watch.add(controller.signal, () => {
      isCalled = true
    })
    controller.abort()
    expect(isCalled).toBe(true)
  })
})
