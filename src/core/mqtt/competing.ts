/** Whether the subscribers of this filter compete for its messages: MQTT 5's `$share/`, and two extensions of EMQX. */
export function isCompeting(filter: string): boolean {
  return /^\$(?:share|queue|exclusive)\//.test(filter);
}
