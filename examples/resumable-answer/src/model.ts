// A stand-in for a language model. It takes about half a minute.
import { setTimeout as sleep } from 'node:timers/promises'

export async function* generate(question: string): AsyncGenerator<string> {
  yield `You asked: ${question}\n\nLet me count the ways:`
  for (let way = 1; way <= 100; way++) {
    await sleep(Number(process.env.WORD_DELAY_MS ?? 300))
    yield ` ${way}`
  }
}
