// Checks every code sample of the documents and of the TSDoc comments, and reports problems by file and line.
import { describe, expect, it } from 'vitest'
import { API_DIRECTORY, documentPaths, readDocument } from './documents.ts'
import { problemsOfSamples } from './samples/check-samples.ts'
import { samplesOfAllSources, samplesOfDocument, samplesOfSource } from './samples/sample.ts'

const FENCE = '```'

function problemsOfPage(...blocks: readonly (readonly [language: string, text: string])[]) {
  const page = blocks.map(([language, text]) => `${FENCE}${language}\n${text}\n${FENCE}`).join('\n')
  return problemsOfSamples(samplesOfDocument('page.md', page))
}

describe('samples', () => {
  it('of all documents and all TSDoc comments: pass the check of their language', async () => {
    // The blocks of the API reference are signatures, or copies of the examples in the source.
    const written = documentPaths().filter((path) => !path.startsWith(`${API_DIRECTORY}/`))
    const ofDocuments = written.flatMap((path) => samplesOfDocument(path, readDocument(path)))
    const ofSources = samplesOfAllSources()
    expect(ofDocuments.length).toBeGreaterThan(40)
    expect(ofSources.length).toBeGreaterThan(0)
    expect((await problemsOfSamples([...ofDocuments, ...ofSources])).join('\n')).toBe('')
  })

  it.each([
    [/(?:brokers: \['|-b )127\.0\.0\.1:9092/, /cluster up .*--kafka-port 9092/],
    [/npx tsx /, /npm install .*\btsx\b/],
  ])('a page that uses %s: also shows %s', (use, setUp) => {
    const pages = documentPaths().filter((path) => use.test(readDocument(path)))
    expect(pages).not.toEqual([])
    expect(pages.filter((path) => !setUp.test(readDocument(path)))).toEqual([])
  })
})

describe('the checks of samples', () => {
  it('programs: a wrong type, or a global of the DOM in a sample for Node -> reported with its line', async () => {
    const problems = await problemsOfPage(
      ['ts', "import { createClient } from 'vltava/client'\ncreateClient({ bootstrap: 7 })"],
      ['js', 'console.log(status)'],
      ['ts', 'await using file = { async [Symbol.asyncDispose]() {} }'],
      ['html', '<p>\n<script type="module">\ndocument.titel\n</script>'],
    )
    expect(problems).toEqual([
      expect.stringMatching(/^page\.md:3: Type 'number' is not assignable/),
      "page.md:6: Cannot find name 'status'.",
      expect.stringMatching(/^page\.md:14: Property 'titel'/),
    ])
  })

  it('an @example: found with its line in the source, and refused without a fence', async () => {
    const source = `/**\n * @example\n * ${FENCE}sh\n * vltava topics\n * ${FENCE}\n */\n\n/** @example f(1) */`
    expect(await problemsOfSamples(samplesOfSource('f.ts', source))).toEqual([
      expect.stringMatching(/^f\.ts:4: .*unknown command 'topics'/),
      expect.stringMatching(/^f\.ts:8: nothing checks the language ""/),
    ])
  })

  it.each([
    ['sh', 'vltava produce orders -k \'a b\' "3 (red) apples" 2>&1 > out # --no-such-flag'],
    ['sh', 'vltava --version && vltava topic --help; vltava help topic'],
    ['sh', 'vltava topic create orders --partitions "$count"'],
    ['sh', "cat > notes <<'END'\nvltava is a broker\nEND"],
    ['sh', 'sudo -u vltava mkdir data && npm install vltava pino'],
    ['yaml', 'services:\n  node:\n    command: npx vltava serve --node-id 1'],
    ['yaml', 'node.id: 2\nlistener: { port: 7102 }'],
    ['json', '{"index":0}\n{"index":1}'],
    ['properties', '# Kafka\nsasl.jaas.config=Module required \\\n  username="shop";'],
    ['text', 'anything'],
  ])('%s %j -> accepted', async (language, text) => {
    expect(await problemsOfPage([language, text])).toEqual([])
  })

  it.each([
    ['sh', 'echo\nvltava topics', 3, "unknown command 'topics'"],
    ['sh', 'vltava topic', 2, 'missing subcommand'],
    ['sh', 'npx vltava topic create', 2, 'missing required argument'],
    ['sh', 'echo a | A=1 vltava produce orders \\\n  --nope', 2, "unknown option '--nope'"],
    ['sh', 'id="$(vltava topic list --nope | head -1)"', 2, "unknown option '--nope'"],
    ['sh', 'cat <<END\na\nEND\nnode bin/vltava.cjs topic list "$extra"', 5, 'too many arguments'],
    ['sh', 'for n in 1 2; do vltava serve --node-id; done', 2, 'argument missing'],
    ['sh', 'echo\nvltava topic create <name>', 3, 'syntax error'],
    ['yaml', 'a: 1\na: 2', 3, 'must be unique'],
    ['yaml', 'node.id: 1\nlistener.prot: 7101', 3, 'listener.prot'],
    ['yaml', 'listener: { port: 70000 }', 2, '70000'],
    ['yaml', 'image: node\ncommand: npx vltava serve --nope', 3, "unknown option '--nope'"],
    ['json', '{ "a": 1, }', 2, 'JSON'],
    ['json', '{ "node.id": -7 }', 2, 'node.id'],
    ['properties', 'a=1\nb', 3, 'expected name=value'],
    ['ini', '[Service]\nExecStart=/app/node_modules/.bin/vltava serve --nope', 3, "unknown option '--nope'"],
    ['diff', '-old\n+new', 1, 'applies to no sample'],
    ['python', 'print(1)', 1, 'nothing checks the language "python"'],
    ['', 'plain', 1, 'nothing checks the language ""'],
  ])('%s %j -> refused in line %i', async (language, text, line, message) => {
    const problems = await problemsOfPage([language, text])
    expect(problems).toEqual([expect.stringContaining(message)])
    expect(problems[0]).toMatch(new RegExp(`^page\\.md:${line}: `))
  })
})
