import type { Random } from '../../base/random.ts'
import type { ValueCodec } from '../../testing/recording/value-codec.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Pads each value to a random size by repeating it, so that a corrupt record decodes to a value that was never sent. */
export function paddedCodec(random: Random, paddingMax: number): ValueCodec {
  return {
    encode: (value) => encoder.encode(padValue(value, random.below(paddingMax + 1))),
    decode(bytes) {
      const text = decoder.decode(bytes)
      const end = text.indexOf(' ')
      const value = text.slice(0, end)
      const length = Number(text.slice(end + 1, text.indexOf(' ', end + 1)))
      const isIntact =
        end > 0 && Number.isSafeInteger(length) && length >= 0 && text === padValue(value, length)
      return isIntact ? value : `damaged record of ${bytes.length} bytes: ${text.slice(0, 80)}`
    },
  }
}

function padValue(value: string, length: number): string {
  return `${value} ${length} ${value.repeat(Math.ceil(length / value.length)).slice(0, length)}`
}
