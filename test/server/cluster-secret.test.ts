import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { readClusterSecret } from '../../src/server/cluster-secret.ts'
import { readConfig } from '../../src/server/config.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'

const directory = mkdtempSync(join(tmpdir(), 'vltava-secret-'))
const used = join(directory, 'used')
mkdirSync(used)
writeFileSync(join(used, 'meta.json'), '{}')
afterAll(() => rmSync(directory, { recursive: true }))

const WORD = 'a word that is long enough'

function read(content: string | Uint8Array, dataDirectory: string) {
  const path = join(directory, 'secret')
  writeFileSync(path, content)
  const log = new RecordingLog()
  const flags = { 'cluster.secret.file': path, 'log.dir': dataDirectory }
  const secret = readClusterSecret(readConfig({ flags, environment: {}, file: null }), log)
  return { secret: new TextDecoder().decode(secret!), warnings: log.events }
}

describe('a file with the secret of the cluster', () => {
  it.each([WORD, `${WORD}\n`, `${WORD}\r\n`, `\ufeff  ${WORD} `])('%j -> the word', (content) => {
    for (const data of [used, join(directory, 'new')]) {
      expect(read(content, data)).toEqual({ secret: WORD, warnings: [] })
    }
  })

  // Every release reads these files alike, or the nodes of a rolling upgrade would have different secrets.
  it.each<[string, string | Uint8Array, string, RegExp]>([
    ['quotes', `"${WORD}"\n`, `"${WORD}"`, /stands in quotes/],
    ['two lines of Windows', `${WORD}\r\n${WORD}\r\n`, `${WORD}\r\n${WORD}`, /carriage returns/],
    ['UTF-16', Buffer.from(WORD, 'utf16le'), WORD.replaceAll(/./g, '$&\0'), /UTF-16/],
    ['bytes that are no text', Buffer.alloc(8, 0xff), '\ufffd'.repeat(8), /no text in UTF-8/],
  ])('%s -> refused for a new node, a warning for one with data', (_what, content, secret, problem) => {
    expect(() => read(content, join(directory, 'new'))).toThrow(problem)
    const kept = read(content, used)
    expect(kept.secret).toBe(secret)
    expect(kept.warnings).toMatchObject([{ level: 'warn', event: 'cluster-secret-doubtful' }])
    expect(kept.warnings[0]!.fields['reason']).toMatch(problem)
    expect(JSON.stringify(kept.warnings)).not.toContain(WORD)
  })

  it('its length counts in bytes', () => {
    expect(read('é'.repeat(8), used).secret).toBe('é'.repeat(8))
    expect(() => read('é'.repeat(7), used)).toThrow(
      /^cluster\.secret\.file: .*secret: has 14 bytes; at least 16/,
    )
  })

  it('that is not there -> refused by its name', () => {
    const flags = { 'cluster.secret.file': join(directory, 'nowhere') }
    const config = readConfig({ flags, environment: {}, file: null })
    expect(() => readClusterSecret(config, new RecordingLog())).toThrow(
      /^cluster\.secret\.file: .*nowhere cannot be read/,
    )
  })
})

describe('a secret as text', () => {
  const readText = (text: string) => {
    const log = new RecordingLog()
    const environment = { VLTAVA_CLUSTER_SECRET: text }
    const config = readConfig({ flags: {}, environment, file: null })
    return { secret: new TextDecoder().decode(readClusterSecret(config, log)!), warnings: log.events }
  }

  it('of an env file, which keeps quotes -> a warning that names the variable', () => {
    const { secret, warnings } = readText(`"${WORD}"\r`)
    expect(secret).toBe(`"${WORD}"`)
    expect(warnings).toMatchObject([{ fields: { source: 'environment VLTAVA_CLUSTER_SECRET' } }])
  })

  it('too short -> the variable is named, the secret is not', () => {
    expect(() => readText('short')).toThrow('environment VLTAVA_CLUSTER_SECRET: has 5 bytes; at least 16')
  })

  it('none -> null', () => {
    const config = readConfig({ flags: {}, environment: {}, file: null })
    expect(readClusterSecret(config, new RecordingLog())).toBeNull()
  })
})
