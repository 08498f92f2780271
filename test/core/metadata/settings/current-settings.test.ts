import { describe, expect, it } from 'vitest'
import { CurrentSettings } from '../../../../src/core/metadata/settings/current-settings.ts'
import { readConfig } from '../../../../src/server/config.ts'
import type { ConfigSource } from '../../../../src/server/config-sources.ts'

const startedWith = (flags: ConfigSource): CurrentSettings =>
  new CurrentSettings(readConfig({ flags, environment: {}, file: null }))

describe('CurrentSettings', () => {
  const lag = 'replica.lag.time.max.ms'
  const of = (...configs: readonly [number | null, Readonly<Record<string, string>>][]) => ({
    brokerConfigs: new Map(configs.map(([id, values]) => [id, new Map(Object.entries(values))])),
  })

  it('of this broker, of all, as started -> the first one that is set counts', () => {
    const settings = startedWith({ [lag]: 7_000 })
    expect(settings.get(lag)).toEqual({ value: 7_000, source: 'node' })
    const all = { [lag]: '8000' }
    expect(settings.onImage(of([null, all])).changed).toEqual([{ name: lag, from: 7_000, to: 8_000 }])
    expect(settings.get(lag)).toEqual({ value: 8_000, source: 'all-brokers' })
    const own = { [lag]: '9000' }
    expect(settings.onImage(of([1, own], [null, all], [2, { [lag]: '500' }])).changed).toEqual([
      { name: lag, from: 8_000, to: 9_000 },
    ])
    expect(settings.get(lag)).toEqual({ value: 9_000, source: 'broker' })
    expect(settings.onImage(of()).changed).toEqual([{ name: lag, from: 9_000, to: 7_000 }])
    expect(settings.value(lag)).toBe(7_000)
  })

  it('a name or a value of a newer version -> it is told of, and counts as not set', () => {
    const settings = startedWith({})
    const followed = settings.onImage(of([null, { [lag]: '8000' }], [1, { [lag]: '1', 'new.name': 'x' }]))
    expect(followed.ignored).toEqual([
      { name: lag, value: '1', allowed: 'a whole number of ms from 100 to 86400000' },
      { name: 'new.name', value: 'x', allowed: 'no setting that can be changed while a node runs' },
    ])
    expect(settings.get(lag)).toEqual({ value: 8_000, source: 'all-brokers' })
  })

  it('the same image again -> nothing has changed', () => {
    const settings = startedWith({})
    const image = of([null, { [lag]: '8000' }])
    settings.onImage(image)
    expect(settings.onImage(image)).toEqual({ changed: [], ignored: [] })
  })

  it('the part of a node that uses them -> its fields follow changes, in milliseconds, and null is no limit', () => {
    const settings = startedWith({})
    const [broker, controller] = [settings.forComponent('broker'), settings.forComponent('controller')]
    expect(broker).toMatchObject({ replicaLagTimeMaxMs: 30_000, leaderThrottledBytesPerSecond: null })
    expect(controller.balanceIntervalMs).toBe(300_000)
    const all = { [lag]: '8000', 'leader.replication.throttled.rate': '5000' }
    settings.onImage(of([null, all]))
    expect(broker).toMatchObject({ replicaLagTimeMaxMs: 8_000, leaderThrottledBytesPerSecond: 5_000 })
  })
})
