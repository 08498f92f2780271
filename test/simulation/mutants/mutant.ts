/** One replacement of source text. */
export interface SourceEdit {
  /** Below the repository, such as `src/core/replication/isr.ts`. */
  readonly file: string
  /** The replaced text; it occurs exactly once in the file, inside a function. */
  readonly text: string
  readonly replacement: string
}

/** A fault put into the product on purpose, to prove that the tests notice it (reliability catalogue, 7.1). */
export interface Mutant {
  /** As in the catalogue, with a letter behind it where one entry of it stands for several faults. */
  readonly id: string
  /** The fault, in a few words. */
  readonly name: string
  /** As the catalogue has it: what must notice. */
  readonly item: string
  /** One module is changed. */
  readonly edit: SourceEdit
  readonly killer: Killer
}

/** The checks that must notice. */
export type Killer = SimulationKiller | TestKiller

export interface SimulationKiller {
  readonly kind: 'simulation'
  /** The names of invariants and checks that the failure of a run must show. */
  readonly expected: RegExp
  /**
   * `once` (the default): a run of a seed fails. `twice`: two runs of a seed in different processes must differ, one of
   * which had another seed before it (SIM-4); with nothing real taken away, so that this rule alone can notice.
   */
  readonly rule?: 'once' | 'twice'
}

/** Tests that spell out the events in which a mutant does harm. */
export interface Scenario {
  readonly files: readonly string[]
  /** Name of a test that must fail. */
  readonly expected: RegExp
}

/** Tests of a part, for what a whole cluster hides behind a second line of defence or has no fault for. */
export interface TestKiller extends Scenario {
  readonly kind: 'tests'
  /** Why not the simulator. */
  readonly reason: string
}
