// The library as built. The files that an import loads decide how long it takes.
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

const readText = (path: string): string => readFileSync(join(REPOSITORY_ROOT, path), 'utf8')

async function evaluate<Result>(body: string): Promise<Result> {
  const program = `console.log(JSON.stringify(await (async () => {${body}})()))`
  const args = ['--input-type=module', '-e', program]
  return JSON.parse((await promisify(execFile)(process.execPath, args, { cwd: REPOSITORY_ROOT })).stdout)
}

/** The debugger reports ES modules, CommonJS files and Node's own modules alike. */
function scriptsLoadedBy(entry: string): Promise<readonly string[]> {
  return evaluate(`
    const session = new (await import('node:inspector')).Session()
    session.connect()
    session.post('Debugger.enable')
    const urls = new Set()
    session.on('Debugger.scriptParsed', ({ params }) => urls.add(params.url))
    await import('${entry}')
    session.disconnect()
    return [...urls]`)
}

describe('the chunks of the library', () => {
  it.each([
    ['vltava/client', 13],
    ['vltava', 14],
  ])(
    'import of %s -> %i files and msgpackr, without the server, ws, TLS or zlib',
    async (entry, fileCount) => {
      const urls = await scriptsLoadedBy(entry)
      const files = urls.filter((url) => url.startsWith('file:') && !url.includes('/msgpackr/'))
      expect(files, files.join('\n')).toHaveLength(fileCount)
      expect(urls.filter((url) => /chunks\/server|^node:(crypto|http|tls|zlib)$/.test(url))).toEqual([])
    },
  )

  it('all entry points -> one VltavaError class', async () => {
    const names = await evaluate(`
      const entries = ['vltava', 'vltava/client', 'vltava/client/reader', 'vltava/testing', './dist/client/browser.js']
      const classes = new Set()
      for (const entry of entries) classes.add((await import(entry)).VltavaError)
      const { startBroker } = await import('vltava/server')
      classes.add(await startBroker({ noSuchOption: true }).catch((error) => error.constructor))
      return [...classes].map(({ name }) => name)`)
    expect(names).toEqual(['VltavaError'])
  })

  it("vltava/http -> one file, which takes the client's topics and recognizes its errors", async () => {
    const files = (await scriptsLoadedBy('vltava/http')).filter((url) => url.startsWith('file:'))
    const result = await evaluate(`
      const { createClient, text } = await import('vltava')
      const { createHandler } = await import('vltava/http')
      const client = createClient({ bootstrap: '127.0.0.1:1', log: null })
      const handler = createHandler({ client, topics: [client.topic('t', { value: text() })], authorize: () => true })
      await client.close()
      const response = await handler(new Request('http://localhost/v1/topics/t/keys/a'))
      return [response.status, (await response.json()).code]`)
    expect([files.length, result]).toEqual([1, [503, 'CLOSED']])
  })

  it('an error of the client -> stack frames with names, in short lines', async () => {
    const stack = await evaluate(`
      const { createClient } = await import('vltava')
      try { createClient({ bootstrap: '127.0.0.1:1' }).producer({ noSuchOption: true }) } catch (error) { return error.stack }`)
    expect(stack).toMatch(/at Client\.producer \(.*chunks\/client\.js:\d+:\d{1,3}\)/)
  })

  it("a scenario beside dist that reads the real clock -> the message has the scenario's line", async () => {
    const message = await evaluate(`
      const { simulate } = await import('vltava/testing')
      return simulate({ seed: 1, brokers: 1 }, async () => void Date.now()).catch((error) => error.message)`)
    expect(message).toContain('[eval1]:3:')
  })

  it('every file that package.json names or a published file imports -> published', () => {
    const { files, exports, browser, sideEffects } = JSON.parse(readText('package.json'))
    const chunks = readdirSync(join(REPOSITORY_ROOT, 'dist/chunks')).map((name) => `dist/chunks/${name}`)
    const published = (files as string[])
      .flatMap((path) => (path === 'dist/chunks' ? chunks : [path]))
      .filter((path) => /^dist\/.*js$/.test(path))
    const named = JSON.stringify([exports, browser, sideEffects]).match(/dist\/[^"]+\.js/g)!
    const imported = published.flatMap((path) =>
      [...readText(path).matchAll(/(?:from |import[ (])"(\.[^"]+js)"/g)].map(([, target]) =>
        posix.join(path, '..', target!),
      ),
    )
    expect(new Set([...named, ...imported])).toEqual(new Set(published))
  })
})
