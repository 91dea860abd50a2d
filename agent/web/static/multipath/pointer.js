// Whether a mouse or a finger is on its way to something in the grid, and on which row it went down.

/** A mouse that has not moved for so long rests. Longer than it takes to click after one has arrived. */
const REST_MS = 500;

/** The pointer over `element`. `rested()` is called when it aims no more. */
export class Pointer {
  /** The key of the row on which the last press began; null if on none. */
  began = null;
  #pressed = false;
  #timer = 0;
  #rested;

  constructor(element, rested) {
    this.#rested = rested;
    element.addEventListener("pointermove", ({ buttons }) => this.#stirred(this.#pressed && buttons !== 0), { passive: true });
    element.addEventListener("pointerdown", ({ target }) => {
      this.began = target.closest(".grid-row")?.dataset.key ?? null;
      this.#stirred(true);
    });
    // A button may be let go anywhere, and over a menu or another window the page does not hear of it.
    for (const end of ["pointerup", "pointercancel", "contextmenu", "blur"]) addEventListener(end, () => this.#pressed && this.#stirred(false));
  }

  /** Whether it moves or is pressed. */
  get aiming() {
    return this.#pressed || this.#timer !== 0;
  }

  #stirred(pressed) {
    this.#pressed = pressed;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#timer = 0;
      if (!this.#pressed) this.#rested();
    }, REST_MS);
  }
}
