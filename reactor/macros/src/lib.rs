//! Internal to Ringlog, with no stable interface. Other crates take [`macro@boxed`] from `ringlog-reactor`.
#![forbid(unsafe_code)]

use proc_macro::TokenStream;
use quote::{ToTokens, format_ident, quote};
use syn::punctuated::Punctuated;
use syn::visit_mut::{self, VisitMut};
use syn::{
    Attribute, FnArg, ItemFn, Lifetime, ReturnType, Type, TypeParamBound, parse_macro_input, parse_quote,
};

/// The quick build has debug assertions only in this crate. In other crates they would take time to compile.
const IS_QUICK_BUILD: bool = cfg!(debug_assertions);

/// Expands to `true` in the quick build, and to `false` in a release.
#[proc_macro]
pub fn is_quick_build(_: TokenStream) -> TokenStream {
    IS_QUICK_BUILD.into_token_stream().into()
}

/// Compiles the future of an `async fn` once, in its own crate, and returns it in a box.
///
/// Without this attribute, each crate that awaits the function compiles it again, with all that it awaits. A
/// call costs one allocation, so the attribute is for functions outside the hot path of records.
///
/// `#[boxed(Send + Sync)]` is for a future that other threads may use. The function can have no type
/// parameters, because its callers would compile it then. As in any `async fn`, the body runs at the first
/// poll, and the arguments are dropped at its end.
#[proc_macro_attribute]
pub fn boxed(bounds: TokenStream, function: TokenStream) -> TokenStream {
    boxed_with(parse_quote!(#[inline(never)]), bounds, function)
}

/// As [`macro@boxed`] in a release. In the quick build, the crates that call the function compile it.
///
/// This is for the cold code of crates that the quick build optimizes. Their callers are not optimized, and
/// compile it in a tenth of the time. An application compiles only those of the functions that it uses.
#[proc_macro_attribute]
pub fn boxed_lazily(bounds: TokenStream, function: TokenStream) -> TokenStream {
    let inline = if IS_QUICK_BUILD { parse_quote!(#[inline]) } else { parse_quote!(#[inline(never)]) };
    boxed_with(inline, bounds, function)
}

fn boxed_with(inline: Attribute, bounds: TokenStream, function: TokenStream) -> TokenStream {
    let bounds = parse_macro_input!(bounds with Bounds::parse_terminated);
    let mut function = parse_macro_input!(function as ItemFn);
    function.attrs.push(inline);
    match expand(function, &bounds) {
        Ok(function) => function.into_token_stream().into(),
        Err(error) => error.into_compile_error().into(),
    }
}

type Bounds = Punctuated<TypeParamBound, syn::Token![+]>;

fn expand(mut function: ItemFn, bounds: &Bounds) -> syn::Result<ItemFn> {
    let signature = &mut function.sig;
    let mut inputs = Inputs::default();
    signature.inputs.iter_mut().for_each(|input| inputs.visit_fn_arg_mut(input));
    let is_generic = inputs.has_impl_trait || signature.generics.type_params().next().is_some();
    if signature.asyncness.take().is_none() || is_generic {
        return Err(syn::Error::new_spanned(
            &signature.ident,
            "expected an async fn without type parameters",
        ));
    }
    let output: Type = match &signature.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => (**output).clone(),
    };

    // The future borrows all arguments. Elided lifetimes need no bound, because `Inputs` has named them
    // `'future`. With a bound, the compiler would prove each trait again in each function, above all `Send`.
    signature.generics.lifetimes_mut().for_each(|named| named.bounds.push(parse_quote!('future)));
    signature.generics.params.push(parse_quote!('future));
    let bound = bounds.iter();
    signature.output = parse_quote! {
        -> ::core::pin::Pin<::std::boxed::Box<dyn ::core::future::Future<Output = #output> #(+ #bound)* + 'future>>
    };

    // An async block captures only what it uses. These statements make it take each argument as a whole.
    let captures = signature.inputs.iter_mut().enumerate().map(|(index, input)| match input {
        FnArg::Receiver(receiver) => {
            let this = receiver.self_token;
            quote!(let _ = &#this;)
        }
        FnArg::Typed(typed) => {
            let name = format_ident!("argument_{index}");
            let pattern = std::mem::replace(&mut *typed.pat, parse_quote!(#name));
            quote!(let #name = #name; let #pattern = #name;)
        }
    });
    let body = &function.block.stmts;
    *function.block = parse_quote!({
        ::std::boxed::Box::pin(async move {
            // This gives the block its type before the compiler reads the body.
            if let ::core::option::Option::Some(output) = ::core::option::Option::None::<#output> {
                return output;
            }
            #(#captures)*
            #(#body)*
        })
    });
    function.attrs.push(parse_quote!(#[must_use = "a future does nothing until it is awaited"]));
    function.attrs.push(parse_quote!(#[allow(clippy::type_complexity, clippy::redundant_locals)]));
    Ok(function)
}

/// Names the elided lifetimes of the arguments `'future`, except inside a reference: those are long enough.
#[derive(Default)]
struct Inputs {
    is_inside_reference: bool,
    has_impl_trait: bool,
}

impl VisitMut for Inputs {
    fn visit_receiver_kind_mut(&mut self, kind: &mut syn::ReceiverKind) {
        if let syn::ReceiverKind::Reference(_, lifetime, _) = kind {
            lifetime.get_or_insert(parse_quote!('_));
        }
        visit_mut::visit_receiver_kind_mut(self, kind);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        self.visit_lifetime_mut(reference.lifetime.get_or_insert(parse_quote!('_)));
        let outer = std::mem::replace(&mut self.is_inside_reference, true);
        self.visit_type_mut(&mut reference.elem);
        self.is_inside_reference = outer;
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" && !self.is_inside_reference {
            *lifetime = parse_quote!('future);
        }
    }

    fn visit_type_impl_trait_mut(&mut self, _: &mut syn::TypeImplTrait) {
        self.has_impl_trait = true;
    }

    // Elided lifetimes in `dyn Fn(&str)` and `fn(&str)` belong to that function.
    fn visit_parenthesized_generic_arguments_mut(&mut self, _: &mut syn::ParenthesizedGenericArguments) {}

    fn visit_type_fn_ptr_mut(&mut self, _: &mut syn::TypeFnPtr) {}
}
