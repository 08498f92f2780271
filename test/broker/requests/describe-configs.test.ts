import { describe, expect, it } from 'vitest'
import { describeResourceConfigs } from '../../../src/broker/requests/describe-configs.ts'
import { EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { CurrentSettings } from '../../../src/core/metadata/settings/current-settings.ts'
import { NODE_SETTINGS } from '../../../src/core/metadata/settings/node-settings.ts'
import { readConfig } from '../../../src/server/config.ts'

const SECRET = 'a secret of the cluster that is long enough'

describe('the settings that a node shows', () => {
  const current = new CurrentSettings(
    readConfig({
      flags: { 'log.cleaner.backoff.ms': 15_000 },
      environment: { VLTAVA_CLUSTER_SECRET: SECRET },
      file: { path: 'node.yaml', values: { 'log.dir': '/data' } },
    }),
  )
  const node = { nodeId: 1, image: EMPTY_IMAGE, currentSettings: current }
  const rows = describeResourceConfigs(node, { resource: 'broker', name: '1' }).configs
  const row = (name: string) => rows.find((found) => found.name === name)

  it('all of them -> each once, with its value and whether something names it', () => {
    expect(rows.map(({ name }) => name)).toEqual(Object.keys(NODE_SETTINGS).toSorted())
    expect(row('log.dir')).toMatchObject({ value: '/data', isDefault: false, defaultValue: '' })
    // Named with the value of the default is named all the same.
    expect(row('log.cleaner.backoff.ms')).toMatchObject({ value: '15000', isDefault: false })
    expect(row('replica.lag.time.max.ms')).toMatchObject({ value: '30000', isDefault: true })
    expect(row('advertised.url')).toMatchObject({ value: '', isDefault: true })
  })

  it('the secret of the cluster -> is not shown', () => {
    expect(row('cluster.secret')).toMatchObject({ value: '(hidden)', isDefault: false })
    expect(JSON.stringify(rows)).not.toContain(SECRET)
  })
})
