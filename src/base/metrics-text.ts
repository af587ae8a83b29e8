interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** Reads a node's `/metrics`. An unknown name is not an error, because a node omits the metrics that it cannot measure. */
export class MetricsText {
  readonly #text: string;

  constructor(text: string) {
    this.#text = text;
  }

  samples(name: string): readonly Sample[] {
    const lines = this.#text.matchAll(new RegExp(`^${name}(\\{.*\\})? (\\S+)$`, "gm"));
    return Array.from(lines, ([, labels = "", value]) => {
      const pairs = Array.from(labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g), (pair) => pair.slice(1));
      return { labels: Object.fromEntries(pairs), value: Number(value) };
    });
  }

  /** Returns NaN if the metric is absent. */
  value(name: string): number {
    return this.samples(name)[0]?.value ?? Number.NaN;
  }
}
