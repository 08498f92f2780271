import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { brotliCompressSync, gzipSync } from 'node:zlib'
import fc from 'fast-check'
import { afterAll, describe, expect, it } from 'vitest'
import { InputBytes } from '../../../src/cli/records/input-bytes.ts'
import { type InputFlags, parseInputFlags } from '../../../src/cli/records/input-checks.ts'
import { readInput } from '../../../src/cli/records/produce-input.ts'
import { readRecords } from '../../../src/cli/records/record-reader.ts'

const directory = mkdtempSync(join(tmpdir(), 'produce-input-'))
afterAll(() => rmSync(directory, { recursive: true }))

type Flags = Partial<InputFlags>

/** Each record as "line key@timestamp value", or "line ! problem". The name "-" stands for standard input. */
async function read(name: string, content: string | Uint8Array, flags: Flags = {}) {
  const file = name === '-' ? undefined : join(directory, name)
  if (file !== undefined) writeFileSync(file, content)
  const result = { records: [] as string[], notes: [] as string[], error: null as string | null }
  try {
    const options = parseInputFlags({ header: [], ...(file && { file }), ...flags })
    const source = await InputBytes.of(file, Readable.from([Buffer.from(content)]))
    for await (const records of readInput(source, options, (note) => result.notes.push(note)))
      for (const { line, record, problem } of records) {
        const time = record?.timestampMs === undefined ? '' : `@${record.timestampMs}`
        const text =
          record &&
          `${Buffer.from(record.key ?? 'null').toString()}${time} ${Buffer.from(record.value!).toString()}`
        result.records.push(`${line} ${text ?? `! ${problem}`}`)
      }
  } catch (error) {
    result.error = (error as Error).message
  }
  return result
}

const withoutLines = ({ records }: { records: string[] }) => records.map((one) => one.replace(/^\d+ /, ''))
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le')
/** More than the part of the input that is examined first. */
const MANY_ROWS = Array.from({ length: 30_000 }, (_, i) => `${i},${'x'.repeat(40)}\n`).join('')

it('a file that shrinks while it is read -> an error instead of its end', async () => {
  const file = join(directory, 'rotated.log')
  writeFileSync(file, MANY_ROWS)
  const source = await InputBytes.of(file, Readable.from([]))
  writeFileSync(file, 'half a li')
  await expect(Readable.from(source.raw()).toArray()).rejects.toThrow('has become shorter')
})

describe('CSV', () => {
  const CLEAN = 'id,name,price\n007,"Novák, Jan","1,5"\n8,"say ""hi""",\n'
  const ROWS = [
    '007 {"id":"007","name":"Novák, Jan","price":"1,5"}',
    '8 {"id":"8","name":"say \\"hi\\"","price":""}',
  ]

  it.each<[string, string, string | Uint8Array]>([
    ['commas', 'a.csv', CLEAN],
    ['semicolons and decimal commas', 'a.CSV', 'id;name;price\n007;Novák, Jan;1,5\n8;"say ""hi""";'],
    ['tabs', 'a.tsv', 'id\tname\tprice\n007\tNovák, Jan\t1,5\n8\tsay "hi"\t\n'],
    ['a declared separator', 'a.csv', 'sep=|\nid|name|price\n007|Novák, Jan|1,5\n8|say "hi"|\n'],
    ['spaces after the commas', 'a.csv', 'id, name, price\n007, "Novák, Jan", "1,5"\n8, say "hi", \n'],
    ['spaces before unquoted cells', 'a.csv', 'id, name, price\n007,"Novák, Jan","1,5"\n8, say "hi", \n'],
    ['CRLF and a byte-order mark', 'a.csv', `\ufeff${CLEAN.replaceAll('\n', '\r\n')}`],
    ['CRLF, cut before its last LF', 'a.csv', CLEAN.replaceAll('\n', '\r\n').slice(0, -1)],
    ['CR CR LF', 'a.csv', CLEAN.replaceAll('\n', '\r\r\n')],
    ['CR', 'a.csv', CLEAN.replaceAll('\n', '\r')],
    ['UTF-16', 'a.csv', utf16(CLEAN.replaceAll('\n', '\r\n'))],
    ['the end mark of DOS', 'a.csv', `${CLEAN}\x1a`],
    ['empty rows', 'a.csv', `\n${CLEAN.replaceAll('\n', '\n,,\n \n')}`],
    ['empty columns at the end', 'a.csv', CLEAN.replaceAll('\n', ',,\n')],
    ['a repeated header', 'a.csv', CLEAN.replace('\n8', '\n\ufeffid,name,price\n8')],
    ['gzip', 'a.csv.gz', gzipSync(CLEAN)],
    ['gzip in a pipe', '-', Buffer.concat([gzipSync(CLEAN.slice(0, 20)), gzipSync(CLEAN.slice(20))])],
  ])('%s -> the same objects', async (_, name, content) => {
    const result = await read(name, content, { keyField: 'ID' })
    expect([withoutLines(result), result.error]).toEqual([ROWS, null])
  })

  it('any cells, in chunks of any size -> exactly these rows, each with its line', async () => {
    const cell = fc.string({
      unit: fc.constantFrom('"', ',', ';', '\t', '\n', ' ', 'ž', '🌊', 'a'),
      maxLength: 6,
    })
    const rows = fc.array(fc.tuple(cell, cell), { maxLength: 8 })
    const property = fc.asyncProperty(
      rows,
      fc.constantFrom(',', ';', '|'),
      fc.integer({ min: 1, max: 30 }),
      async (given, separator, size) => {
        const lines = given.map((row, i) =>
          [i, ...row.map((one) => `"${one.replaceAll('"', '""')}"`)].join(separator),
        )
        const bytes = Buffer.from([['n', '__proto__', 'b'].join(separator), ...lines].join('\r\n'))
        const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
          bytes.subarray(i * size, (i + 1) * size),
        )
        const options = { ...parseInputFlags({ header: [] }), form: 'csv', onNote: () => {} } as const
        const found = (await Readable.from(readRecords(Readable.from(chunks), options)).toArray()).flat()
        expect(found.map(({ line, record }) => [line, ...Object.values(JSON.parse(record.value))])).toEqual(
          given.map((row, i) => [
            ['', ...lines.slice(0, i)].join('\n').split('\n').length + 1,
            `${i}`,
            ...row,
          ]),
        )
      },
    )
    await fc.assert(property, { seed: 113, numRuns: 200 })
  })

  it.each<[string, string | Uint8Array, string, Flags?]>([
    ['a title', `Sales 2026\n\n${CLEAN}`, 'line 1 ("Sales 2026") does not name the 3 columns'],
    ['a title in a spreadsheet', `Sales,,\n,,\n${CLEAN}`, 'seems to be on line 3'],
    ['a title with commas', 'By Ana, in Prague, today\nid,name\na,b\nc,d\n', 'If it is a title'],
    ['a column without a name', 'id,,price\na,b,c\n', 'give each column one name'],
    [
      'unquoted commas in most rows',
      'name,city\nAnn,Brno\nBob,Washington, DC\nCid,Austin, TX\n',
      'put quotes around cells',
    ],
    ['no header', 'Dvorak,10\nNovak,20\n', 'seems to have no header'],
    ['a repeated name', 'id,id\na,b\n', 'the column "id" twice'],
    [
      'a missing column',
      CLEAN,
      'no column "key"; its first line has "id", "name", "price"',
      { keyField: 'key' },
    ],
    ['Latin-1', Buffer.from(CLEAN, 'latin1'), 'Line 2 of the CSV is not in UTF-8'],
    ['an open quote', 'id,name\n1,a\n2,"b\n3,c\n', 'Line 3 of the CSV has a quote that is never closed'],
    [
      'a quote that is not opened',
      'id,name\n1,a\nb"\n2,c\n',
      'Line 3 of the CSV has too few cells, and closes',
    ],
    ['text after a quote', 'id,name\n1,a\n2,"b" c\n3,"d"\n', 'Line 3 of the CSV has text after the quote'],
    ['stray quotes between tabs', 'id\tsize\n1\t"5\n2\t3"\n4\ta\n', 'join the rows up to line 3'],
    ['stray quotes in two columns', 'a,b,c\n1,"x,y\n2,x,y"\n3,x,y\n4,x,y\n', 'join the rows up to line 3'],
    ['--delimiter', CLEAN, 'not cells', { delimiter: ';' }],
  ])('%s -> refused before the first record', async (_, content, message, flags) => {
    expect(await read('a.csv', content, flags)).toMatchObject({
      records: [],
      error: expect.stringContaining(message),
    })
  })

  it('an open quote in a large file -> refused at the limit of a record, after the rows before it', async () => {
    const { records, error } = await read('a.csv', `id,name\n${MANY_ROWS}1,"${MANY_ROWS.repeat(7)}`)
    expect([records.length, error]).toEqual([
      30_000,
      expect.stringContaining('Line 30002 of the CSV is longer than'),
    ])
  })

  it('wrong rows -> each is named, and the others count', async () => {
    expect(
      (await read('a.csv', 'id,name\n1,a\n2\n3,b,c\n,d\n5,e\n6,f\n', { keyField: 'id' })).records,
    ).toEqual([
      '2 1 {"id":"1","name":"a"}',
      '3 ! it has 1 cell, but the header names 2; add the missing separators',
      expect.stringMatching(/^4 ! it has 3 cells.*"c" is in no column/),
      expect.stringMatching(/^5 ! the key "id" is empty; --null/),
      '6 5 {"id":"5","name":"e"}',
      '7 6 {"id":"6","name":"f"}',
    ])
  })

  it.each<[string, string, Flags, string]>([
    ['one column', 'name\nAda\n', {}, 'null {"name":"Ada"}'],
    ['a space after one comma', 'id,a, b\n1,x, y\n', {}, 'null {"id":"1","a":"x","b":" y"}'],
    ['years as names', 'land,2025\ncz,1\n', {}, 'null {"land":"cz","2025":"1"}'],
    ['an index without a name', ',a\n0,b\n', {}, 'null {"":"0","a":"b"}'],
    ['an empty key with --null', 'id,a\n,b\n', { keyField: 'id', null: true }, 'null {"id":"","a":"b"}'],
    ['--key-separator', 'a,1\n', { keySeparator: ',' }, 'a 1'],
    ['--input text', 'a,1\n', { input: 'text' }, 'null a,1'],
  ])('%s -> read', async (_, content, flags, record) => {
    expect(withoutLines(await read('a.csv', content, flags))).toEqual([record])
  })
})

describe('JSON objects', () => {
  const OBJECTS = ['{"id":12345678901234567891,"user":{"name":"a b"}}', '{"id":"x","user":{"name":"c"}}']

  it.each<[string, string, string | Uint8Array, Flags?]>([
    ['lines', 'a.jsonl', `${OBJECTS.join('\r\n\r\n')}\r\n`],
    ['lines that end with CR', 'a.ndjson', OBJECTS.join('\r')],
    ['an indented array in UTF-16', 'a.json', utf16(`[\n${OBJECTS.join(',\n').replaceAll('{', '{\n  ')}\n]`)],
    ['a pipe', '-', OBJECTS.join('\n')],
    ['--input json', '-', OBJECTS.join('\n'), { input: 'json' }],
  ])('%s -> each is a value, and no digit is lost', async (_, name, content, flags) => {
    expect(withoutLines(await read(name, content, { keyField: 'id', ...flags }))).toEqual([
      `12345678901234567891 ${OBJECTS[0]}`,
      `x ${OBJECTS[1]}`,
    ])
  })

  it.each([
    ['user.name', '1 a b '],
    ['user', '1 ! the field "user" must be text or a number'],
    ['name', '1 ! it has no field "name"; there are "id", "user"'],
    ['toString', '1 ! it has no field "toString"'],
  ])('--key-field %s -> %s', async (keyField, start) => {
    expect((await read('-', OBJECTS[0]!, { keyField })).records[0]).toContain(start)
  })

  it.each([
    ['a.json', ['null 1', 'null [2]']],
    ['a.jsonl', ['null [1,[2]]']],
  ])('an array of other values on one line of %s -> %j', async (name, records) => {
    expect(withoutLines(await read(name, '[1,[2]]'))).toEqual(records)
  })

  it('--input json without a field -> says what to use instead', async () => {
    expect((await read('-', OBJECTS[1]!, { input: 'json' })).records[0]).toContain('use --input objects')
  })

  it('a value of millions of escapes on several lines -> read', async () => {
    const text = '\\n'.repeat(4_000_000)
    const { records } = await read('a.json', `{\n"id":1.50,"a":"${text}"}`, { keyField: 'id' })
    expect(records[0] === `1 1.50 {"id":1.50,"a":"${text}"}`).toBe(true)
  })

  it.each([
    ['"2026-12-10T09:30:00+01:00"', 1_796_891_400_000, false],
    ['"2026-12-10 09:30"', new Date(2026, 11, 10, 9, 30).getTime(), true],
    ['"2026/1/5 9:30"', new Date(2026, 0, 5, 9, 30).getTime(), true],
    ['1796891400', 1_796_891_400_000, false],
    ['1796891400.25', 1_796_891_400_250, false],
    ['1796891400123456789', 1_796_891_400_123, false],
  ])('the timestamp %s -> %i, with a note on the time zone: %s', async (time, ms, hasNote) => {
    const { records, notes } = await read('-', `{"at":${time}}`, { timestampField: 'at' })
    expect([records[0]!.split(' ')[1], notes.length > 0]).toEqual([`null@${ms}`, hasNote])
  })

  it.each(['"01/02/2026"', '46000.5', '"5m"', 'null', '"2026-02-30"'])(
    'the timestamp %s -> refused',
    async (time) => {
      expect((await read('-', `{"at":${time}}`, { timestampField: 'at' })).records[0]).toContain(
        'in the form 2026-12-10',
      )
    },
  )
})

describe('what would be stored as rubbish', () => {
  const hex = (start: string): Buffer => Buffer.concat([Buffer.from(start, 'hex'), Buffer.from('a\nb\n')])
  const tar = Buffer.concat([Buffer.from('a.txt'.padEnd(257, '\0')), Buffer.from('ustar\u000000')])
  const large = gzipSync(MANY_ROWS)

  it.each<[string, string, string | Uint8Array, Flags?]>([
    ['a zip archive or a spreadsheet', 'a.xlsx', hex('504b0304')],
    ['bzip2', '-', hex('425a6839314159265359')],
    ['xz', 'a.csv', hex('fd377a585a00')],
    ['zstd', '-', hex('28b52ffd'), { input: 'text' }],
    ['Brotli', 'a.br', brotliCompressSync('a\n'.repeat(99))],
    ['a tar archive', 'a.tar.gz', gzipSync(tar)],
    ['compressed twice', 'a.gz', gzipSync(gzipSync('a\n'))],
    ['NUL bytes', 'a.png', hex('89504e470d0a1a0a00')],
    ['damaged or cut short', 'a.gz', large.subarray(0, -20)],
    ['incorrect data check', 'a.gz', Buffer.concat([large.subarray(0, -8), Buffer.alloc(8)])],
    [
      'other bytes follow',
      'a.gz',
      Buffer.concat([large, Buffer.alloc(2_000_000), Buffer.from('appended\n')]),
    ],
    ['JSON of several lines', '-', '[\n  {"a": 1}\n]\n'],
    ['the output of "consume --json"', 'a.jsonl', '{"topic":"t","partition":0,"offset":0,"value":"a"}'],
    ['the input ends before', 'a.json', '[{"a":1},{"a":'],
    ['none of the first 2 lines has the key separator ","', '-', 'a;1\nb;2', { keySeparator: ',' }],
    ['within quotes or JSON', 'a.csv', 'a,1\n"b, c",2\n', { keySeparator: ',' }],
    ['within quotes or JSON', '-', '{"id":1}\n', { keySeparator: ':' }],
    ['the limit of any record', 'a', Buffer.alloc(9_000_000), { input: 'whole' }],
  ])('%s (%s) -> refused before the first record', async (message, name, content, flags) => {
    expect(await read(name, content, flags)).toMatchObject({
      records: [],
      error: expect.stringContaining(message),
    })
  })

  it.each<[string, string | Uint8Array, Flags, string[]]>([
    ['gzip', gzipSync('a\r\nb'), {}, ['null a', 'null b']],
    [
      'gzip that is padded with zeros',
      Buffer.concat([gzipSync('a'), Buffer.alloc(2_000_000)]),
      {},
      ['null a'],
    ],
    ['gzip as a whole', gzipSync('a\n'), { input: 'whole', key: 'k' }, [`k ${gzipSync('a\n').toString()}`]],
    ['an archive as bytes', hex('504b0304'), { input: 'bytes' }, ['null PK\u0003\u0004a', 'null b']],
    ['NUL as the delimiter', 'a\0b', { delimiter: '\\0' }, ['null a', 'null b']],
    ['a line without a key among others', 'a\nb\nk:c', { keySeparator: ':' }, ['null a', 'null b', 'k c']],
    ['keys in JSON', '{"a":1}|x\n"b\\""|y', { keySeparator: '|' }, ['{"a":1} x', '"b\\"" y']],
  ])('%s -> read', async (_, content, flags, records) => {
    expect(withoutLines(await read('a', content, flags))).toEqual(records)
  })
})
