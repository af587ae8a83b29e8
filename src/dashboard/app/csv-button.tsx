import type { VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";

interface CsvButtonProps {
  /** A running export is cancelled when this changes. */
  readonly id: unknown;
  readonly file: string;
  readonly saved: string;
  readonly readLines: (signal: AbortSignal) => Promise<readonly string[]>;
}

export function CsvButton({ id, file, saved, readLines }: CsvButtonProps): VNode {
  const [status, setStatus] = useState({ text: "", isBusy: false });
  const stop = useMemo(() => new AbortController(), [id]);
  useEffect(() => {
    setStatus({ text: "", isBusy: false });
    return () => stop.abort();
  }, [stop]);
  const run = async (): Promise<void> => {
    if (status.isBusy) return;
    setStatus({ text: "Exporting…", isBusy: true });
    try {
      save(file, await readLines(stop.signal));
      setStatus({ text: saved, isBusy: false });
    } catch (error) {
      if (stop.signal.aborted) return;
      setStatus({ text: `Not saved: ${error instanceof Error ? error.message : error}`, isBusy: false });
    }
  };
  return (
    <div class="list-export">
      <button class="button small" type="button" aria-disabled={status.isBusy} onClick={() => void run()}>
        Save as CSV
      </button>
      <span class="faint small" role="status">
        {status.text}
      </span>
    </div>
  );
}

function save(file: string, lines: readonly string[]): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([lines.join("\n"), "\n"], { type: "text/csv" }));
  link.download = file;
  link.click();
  // The browser reads the blob only after the click, so the URL must stay valid for a while.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
