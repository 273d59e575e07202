// The form for the name and the password of an ACL user.

import { logIn } from "./base/api.js";
import { html, update } from "./base/dom.js";
import { form, labelled, problem } from "./base/widgets.js";

/** @param {() => void} done */
export function loginPage(done) {
  const user = html("input", { name: "user", placeholder: "default", autocomplete: "username", spellcheck: "false" });
  const password = html("input", { name: "password", type: "password", autocomplete: "current-password" });
  const notice = html("div");
  const submit = () =>
    logIn({ user: user.value, password: password.value }).then(done, (error) => update(notice, problem(error)));
  return html(
    "section",
    { class: "card login" },
    html("img", { src: "icon.svg", alt: "" }),
    html("h1", {}, "Log in to Apus"),
    html("p", {}, "The console has the rights of your ACL user."),
    form(
      submit,
      labelled("User", user),
      labelled("Password", password),
      notice,
      html("button", { class: "primary" }, "Log in"),
    ),
  );
}
