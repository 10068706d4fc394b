// A set of Topic Filters that tells whether any of them matches a topic. It is a trie, so the cost depends on the
// topic's levels and not on the number of filters. Source: MQTT 5.0 section 4.7.

interface Level {
  /** By the text of the next level, which may be a wildcard. */
  next: Map<string, Level> | null;
  isEnd: boolean;
}

export class FilterSet {
  private readonly root: Level = { next: null, isEnd: false };

  add(topicFilter: string): void {
    let level = this.root;
    for (const name of topicFilter.split('/')) {
      level.next ??= new Map();
      const next = level.next.get(name) ?? { next: null, isEnd: false };
      level.next.set(name, next);
      level = next;
    }
    level.isEnd = true;
  }

  delete(topicFilter: string): void {
    const names = topicFilter.split('/');
    const path = [this.root];
    for (const [i, name] of names.entries()) {
      const next = path[i].next?.get(name);
      if (next === undefined) return;
      path.push(next);
    }
    path[names.length].isEnd = false;
    for (let i = names.length; i > 0 && !path[i].isEnd && !path[i].next?.size; i--)
      path[i - 1].next?.delete(names[i - 1]);
  }

  matches(topic: string): boolean {
    let levels = [this.root];
    // A wildcard in the first level does not match topics that begin with $ [MQTT-4.7.2-1].
    let takesWildcard = !topic.startsWith('$');
    for (const name of topic.split('/')) {
      const reached: Level[] = [];
      for (const { next } of levels) {
        if (takesWildcard && next?.has('#')) return true;
        const literal = next?.get(name);
        const any = takesWildcard ? next?.get('+') : undefined;
        if (literal !== undefined) reached.push(literal);
        if (any !== undefined) reached.push(any);
      }
      if (reached.length === 0) return false;
      levels = reached;
      takesWildcard = true;
    }
    // `a/#` matches `a` as well.
    for (const { isEnd, next } of levels) if (isEnd || next?.has('#')) return true;
    return false;
  }
}
