// A program that embeds a node gets the same checks of its settings as `vltava serve`.
import { describe, expect, it, onTestFinished } from 'vitest'
import { readConfig } from '../../src/server/config.ts'
import { SMALL_JOURNAL } from '../../src/testing/cluster/node-lifecycle.ts'
import { Nodes } from '../kafka/nodes.ts'

describe('the settings of an embedded node', () => {
  it.each([undefined, 5, {}, { flags: {}, environment: {} }, { flags: {}, environment: {}, file: 'a.yaml' }])(
    'readConfig(%j) -> INVALID_ARGUMENT',
    (sources) => {
      expect(() => readConfig(sources as never)).toThrow(
        expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
      )
    },
  )

  it('an unknown flag -> refused, with the setting that may be meant', () => {
    expect(() => readConfig({ flags: { authoriser: 'on' }, environment: {}, file: null })).toThrow(
      'flags: unknown setting "authoriser" (did you mean authorizer?)',
    )
  })

  it('an unknown variable -> the node starts, and warns of it', async () => {
    const nodes = new Nodes()
    onTestFinished(() => nodes.stop())
    const flags = { 'log.dir': '/node', 'listener.port': 0 }
    await nodes.start(
      {},
      {
        config: readConfig({
          flags: { ...SMALL_JOURNAL, ...flags },
          environment: { VLTAVA_PEERS: '1@a:1' },
          file: null,
        }),
      },
    )
    expect(nodes.log.named('variable-unknown')).toMatchObject([{ fields: { name: 'VLTAVA_PEERS' } }])
  })
})
