export interface BenchmarkOptions {
  /** Smoke-test mode: a quick run whose results are not meaningful. */
  readonly small: boolean
  readonly print: (line: string) => void
}

export type Benchmark = (options: BenchmarkOptions) => Promise<Readonly<Record<string, unknown>>>
