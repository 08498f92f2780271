import { describe, expect, it } from 'vitest'
import { stripBom } from '../../../src/cli/records/input-text.ts'

const TEXT = 'příliš\r\nžluťoučký\r\n\u{1f30a}\r'

function utf16(text: string, isBigEndian: boolean): Buffer {
  const bytes = Buffer.from(`\ufeff${text}`, 'utf16le')
  return isBigEndian ? bytes.swap16() : bytes
}

interface Result {
  readonly text: Buffer
  readonly mark: string | null
  /** The text that came instead of the rest, or behind the end. */
  readonly problem: string | null
}

async function read(bytes: Uint8Array, chunkBytes: number, convertCrlf = true): Promise<Result> {
  const source = async function* (): AsyncGenerator<Uint8Array> {
    for (let i = 0; i < bytes.length; i += chunkBytes) yield bytes.subarray(i, i + chunkBytes)
  }
  let mark: string | null = null
  let problem: string | null = null
  const parts: Uint8Array[] = []
  try {
    const options = {
      convertCrlf,
      onBom: (found: string) => {
        mark = found
      },
      onTruncated: ({ message }: Error) => {
        problem = message
      },
    }
    for await (const part of stripBom(source(), options)) parts.push(part)
  } catch (error) {
    problem = (error as Error).message
  }
  return { text: Buffer.concat(parts), mark, problem }
}

describe('stripBom', () => {
  const expected = TEXT.replaceAll('\r\n', '\n')

  it.each([
    ['UTF-8', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE', utf16(TEXT, false)],
    ['UTF-16BE', utf16(TEXT, true)],
  ])(
    'text marked as %s, cut anywhere -> the same characters in UTF-8, LF at each line end',
    async (mark, bytes) => {
      for (const chunkBytes of [1, 2, 3, 5, 1_000]) {
        const result = await read(bytes, chunkBytes)
        expect({ ...result, text: result.text.toString() }).toEqual({ mark, text: expected, problem: null })
      }
    },
  )

  it.each([
    ['no mark', Buffer.from(TEXT)],
    ['binary data behind what looks like a mark', Buffer.from([0xff, 0xfe, 0, 0, 1, 2, 0, 0xd8, 13, 10])],
    ['fewer bytes than a mark', Buffer.from([0xef, 0xbb])],
    ['nothing', Buffer.alloc(0)],
  ])('%s -> the bytes as they are', async (_, bytes) => {
    expect(await read(bytes, 4)).toEqual({ text: bytes, mark: null, problem: null })
  })

  it.each([
    ['UTF-8', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE', utf16(TEXT, false)],
  ])('%s with another delimiter than LF -> each CRLF stays', async (_, bytes) => {
    for (const chunkBytes of [1, 1_000])
      expect((await read(bytes, chunkBytes, false)).text.toString()).toBe(TEXT)
  })

  it('a Latin-1 byte in UTF-8 -> every byte arrives', async () => {
    const line = Buffer.from('f\xfcr\r\n', 'latin1')
    for (const chunkBytes of [1, 6, 1_000]) {
      const { text, problem } = await read(
        Buffer.concat([Buffer.from('\ufeffa\r\n'), line, line]),
        chunkBytes,
      )
      expect([text.toString('latin1'), problem]).toEqual(['a\nf\xfcr\nf\xfcr\n', null])
    }
  })

  it.each([false, true])(
    'half a character within UTF-16 (big end first: %s) -> the chunks before it, and a problem',
    async (isBigEndian) => {
      for (const chunkBytes of [1, 2, 1_000]) {
        const { text, problem } = await read(utf16('a\r\n\u{1f30a}b\ud83cc\r\nd', isBigEndian), chunkBytes)
        expect(text.toString()).toBe(chunkBytes === 1_000 ? '' : 'a\n\u{1f30a}b')
        expect(problem).toMatch(/^The UTF-16[BL]E text has half a character/)
      }
    },
  )

  it.each([
    ['an odd number of bytes', Buffer.concat([utf16('a\r\nb', false), Buffer.from('\n')])],
    ['half a character at the end', utf16('a\r\nb\ud83c', false)],
  ])('UTF-16 with %s -> all before it, and only then a problem', async (_, bytes) => {
    for (const chunkBytes of [1, 2, 1_000]) {
      const { text, problem } = await read(bytes, chunkBytes)
      expect(text.toString()).toBe('a\nb')
      expect(problem).toMatch(/^The UTF-16LE text ends within a character/)
    }
  })
})
