// A bridge's rule counters by rule index. Made by queue.ts, whose messages outlive rules; forwarding.ts sets them.
import type { DropReason, RuleCounters } from '../counters.ts';

export class RuleTally {
  rules: readonly RuleCounters[] = [];
  /** Counters for messages of removed rules; created lazily. */
  orphans: (() => RuleCounters) | null = null;

  forwarded(rule: number, payloadBytes: number): void {
    const counters = this.of(rule);
    if (counters === null) return;
    counters.forwarded.value++;
    counters.bytes.value += payloadBytes;
  }

  drop(rule: number, reason: DropReason): void {
    this.of(rule)?.drop(reason);
  }

  private of(rule: number): RuleCounters | null {
    return this.rules[rule] ?? this.orphans?.() ?? null;
  }
}
