// Applies the reader's choice of HOCON or TOML to every example, and remembers it.
const KEY = 'tidegate-dialect';

function choose(dialect) {
  for (const input of document.querySelectorAll('.dialects input')) if (input.value === dialect) input.checked = true;
}

document.addEventListener('change', ({ target }) => {
  if (!target.matches('.dialects input')) return;
  // The examples above change their height, which must not move this one.
  const { top } = target.getBoundingClientRect();
  choose(target.value);
  scrollBy(0, target.getBoundingClientRect().top - top);
  localStorage.setItem(KEY, target.value);
});
choose(localStorage.getItem(KEY));
